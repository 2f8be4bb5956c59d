// Checks of Temporal's Go SDK: a greeting, a saga that undoes its steps, and a schedule.
// The worker and the callers use different nodes, whose addresses are the arguments.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/log"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
)

const queue = "go-checks"

// Trip holds what is booked.
type Trip struct {
	mutex  sync.Mutex
	booked map[string]bool
	undone []string
}

// Book reserves one part of a trip. There are no cars left.
func (trip *Trip) Book(_ context.Context, part string) error {
	if part == "car" {
		return temporal.NewNonRetryableApplicationError("no cars are left", "SoldOut", nil)
	}
	trip.mutex.Lock()
	defer trip.mutex.Unlock()
	trip.booked[part] = true
	return nil
}

// Undo takes a reservation back.
func (trip *Trip) Undo(_ context.Context, part string) error {
	trip.mutex.Lock()
	defer trip.mutex.Unlock()
	delete(trip.booked, part)
	trip.undone = append(trip.undone, part)
	return nil
}

// Greet answers a name.
func Greet(_ context.Context, name string) (string, error) {
	return "Hello, " + name + "!", nil
}

func options(ctx workflow.Context) workflow.Context {
	return workflow.WithActivityOptions(ctx, workflow.ActivityOptions{StartToCloseTimeout: 10 * time.Second})
}

// Hello greets after a short sleep.
func Hello(ctx workflow.Context, name string) (string, error) {
	if err := workflow.Sleep(ctx, 100*time.Millisecond); err != nil {
		return "", err
	}
	var greeting string
	err := workflow.ExecuteActivity(options(ctx), Greet, name).Get(ctx, &greeting)
	return greeting, err
}

// Saga books all parts, or undoes in reverse what it has booked.
func Saga(ctx workflow.Context) (err error) {
	ctx = options(ctx)
	var done []string
	defer func() {
		if err == nil {
			return
		}
		for at := len(done) - 1; at >= 0; at-- {
			undo := workflow.ExecuteActivity(ctx, "Undo", done[at]).Get(ctx, nil)
			err = errors.Join(err, undo)
		}
	}()
	for _, part := range []string{"flight", "hotel", "car"} {
		if err = workflow.ExecuteActivity(ctx, "Book", part).Get(ctx, nil); err != nil {
			return err
		}
		done = append(done, part)
	}
	return nil
}

func hello(ctx context.Context, caller client.Client) error {
	start := client.StartWorkflowOptions{ID: "go-hello", TaskQueue: queue}
	run, err := caller.ExecuteWorkflow(ctx, start, Hello, "Go")
	if err != nil {
		return err
	}
	var greeting string
	if err := run.Get(ctx, &greeting); err != nil {
		return err
	}
	if greeting != "Hello, Go!" {
		return fmt.Errorf("it says %q", greeting)
	}
	return nil
}

func saga(ctx context.Context, caller client.Client, trip *Trip) error {
	start := client.StartWorkflowOptions{ID: "go-saga", TaskQueue: queue}
	run, err := caller.ExecuteWorkflow(ctx, start, Saga)
	if err != nil {
		return err
	}
	var refused *temporal.ApplicationError
	if err := run.Get(ctx, nil); !errors.As(err, &refused) {
		return fmt.Errorf("it ends with %v", err)
	}
	trip.mutex.Lock()
	defer trip.mutex.Unlock()
	if len(trip.booked) != 0 || fmt.Sprint(trip.undone) != "[hotel flight]" {
		return fmt.Errorf("%v is booked, and %v undone", trip.booked, trip.undone)
	}
	return nil
}

func schedule(ctx context.Context, caller client.Client) error {
	handle, err := caller.ScheduleClient().Create(ctx, client.ScheduleOptions{
		ID:     "go-schedule",
		Spec:   client.ScheduleSpec{Intervals: []client.ScheduleIntervalSpec{{Every: time.Second}}},
		Action: &client.ScheduleWorkflowAction{ID: "go-scheduled", Workflow: Hello, TaskQueue: queue, Args: []any{"you"}},
	})
	if err != nil {
		return err
	}
	for {
		described, err := handle.Describe(ctx)
		if err != nil {
			return err
		}
		if described.Info.NumActions >= 2 {
			return handle.Delete(ctx)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

type quiet struct{}

func (quiet) Debug(string, ...any) {}
func (quiet) Info(string, ...any)  {}
func (quiet) Warn(string, ...any)  {}
func (quiet) Error(text string, more ...any) {
	fmt.Fprintln(os.Stderr, append([]any{text}, more...)...)
}

func dial(address string) client.Client {
	connected, err := client.Dial(client.Options{HostPort: address, Logger: log.Logger(quiet{})})
	if err != nil {
		fmt.Println("FAIL connect:", err)
		os.Exit(1)
	}
	return connected
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	first, last := dial(os.Args[1]), dial(os.Args[len(os.Args)-1])
	trip := &Trip{booked: map[string]bool{}}
	works := worker.New(first, queue, worker.Options{})
	works.RegisterWorkflow(Hello)
	works.RegisterWorkflow(Saga)
	works.RegisterActivity(Greet)
	works.RegisterActivity(trip)
	registerCommands(works)
	if err := works.Start(); err != nil {
		fmt.Println("FAIL start a worker:", err)
		os.Exit(1)
	}
	defer works.Stop()
	checks := []struct {
		name string
		run  func() error
	}{
		{"a workflow greets", func() error { return hello(ctx, last) }},
		{"a saga undoes its steps in reverse", func() error { return saga(ctx, last, trip) }},
		{"a workflow signals and cancels others", func() error {
			return endsAndReplays(ctx, last, "go-messenger", Messenger)
		}},
		{"a saga cancels a waiting step and goes on", func() error {
			return endsAndReplays(ctx, last, "go-compensator", Compensator)
		}},
		{"a schedule fires", func() error { return schedule(ctx, last) }},
	}
	for _, check := range checks {
		if err := check.run(); err != nil {
			fmt.Printf("FAIL %s: %v\n", check.name, err)
		} else {
			fmt.Println("ok", check.name)
		}
	}
}
