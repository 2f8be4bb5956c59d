// Go's SDK predicts the ids of its commands' events and matches their fields, which Python's does
// not. These workflows must end, and their histories must replay.
package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
)

// Ship never succeeds.
func Ship(context.Context) error { return errors.New("the carrier is down") }

// Stock waits for a signal, and then for its cancellation.
func Stock(ctx workflow.Context) error {
	workflow.GetSignalChannel(ctx, "reserve").Receive(ctx, nil)
	return workflow.Await(ctx, func() bool { return false })
}

// Messenger signals and cancels a child, and tries both with a workflow that does not exist.
func Messenger(ctx workflow.Context) error {
	options := workflow.ChildWorkflowOptions{WaitForCancellation: true}
	child := workflow.ExecuteChildWorkflow(workflow.WithChildOptions(ctx, options), Stock)
	if err := child.SignalChildWorkflow(ctx, "reserve", nil).Get(ctx, nil); err != nil {
		return err
	}
	if workflow.SignalExternalWorkflow(ctx, "none", "", "reserve", nil).Get(ctx, nil) == nil {
		return errors.New("a signal has reached no workflow")
	}
	if workflow.RequestCancelExternalWorkflow(ctx, "none", "").Get(ctx, nil) == nil {
		return errors.New("a cancellation has reached no workflow")
	}
	var started workflow.Execution
	if err := child.GetChildWorkflowExecution().Get(ctx, &started); err != nil {
		return err
	}
	if err := workflow.RequestCancelExternalWorkflow(ctx, started.ID, "").Get(ctx, nil); err != nil {
		return err
	}
	if err := child.Get(ctx, nil); !temporal.IsCanceledError(err) {
		return fmt.Errorf("the child ends with %v", err)
	}
	return nil
}

// Compensator cancels a step between two attempts, a timer and a child in one task, and goes on.
func Compensator(ctx workflow.Context) error {
	ctx = workflow.WithRetryPolicy(options(ctx), temporal.RetryPolicy{InitialInterval: time.Minute})
	steps, cancel := workflow.WithCancel(ctx)
	shipping := workflow.ExecuteActivity(steps, Ship)
	workflow.NewTimer(steps, time.Hour)
	workflow.ExecuteChildWorkflow(steps, Stock)
	if err := workflow.Sleep(ctx, 2*time.Second); err != nil {
		return err
	}
	cancel()
	if err := shipping.Get(ctx, nil); !temporal.IsCanceledError(err) {
		return fmt.Errorf("the step ends with %v", err)
	}
	for range 2 {
		if err := workflow.ExecuteActivity(ctx, Greet, "undo").Get(ctx, nil); err != nil {
			return err
		}
	}
	return nil
}

func registerCommands(works worker.Worker) {
	for _, one := range []any{Stock, Messenger, Compensator} {
		works.RegisterWorkflow(one)
	}
	works.RegisterActivity(Ship)
}

func endsAndReplays(ctx context.Context, caller client.Client, id string, one any) error {
	run, err := caller.ExecuteWorkflow(ctx, client.StartWorkflowOptions{ID: id, TaskQueue: queue}, one)
	if err != nil {
		return err
	}
	if err := run.Get(ctx, nil); err != nil {
		return err
	}
	replayer := worker.NewWorkflowReplayer()
	replayer.RegisterWorkflow(one)
	execution := workflow.Execution{ID: id, RunID: run.GetRunID()}
	service := caller.WorkflowService()
	return replayer.ReplayWorkflowExecution(ctx, service, quiet{}, "default", execution)
}
