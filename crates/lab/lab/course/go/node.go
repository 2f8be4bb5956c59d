// What every program of the course needs: messages, timers, a journal and reports.
//
// The lab calls one method of your Program at a time, in simulated time. A run repeats only if the
// program starts no goroutines, keeps all of its state in its own fields, reads the time from Now,
// takes its random numbers from Random, and does not depend on the order in which it ranges over a
// map. fmt.Println writes to the standard error.

package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

// The codes for Fail. Each one promises that the request has had no effect, and never will.
const (
	Unavailable        = 11
	Aborted            = 14
	KeyDoesNotExist    = 20
	PreconditionFailed = 22
)

// Program is what you write.
type Program interface {
	// Start runs at each start, also after a crash, with the records that the journal holds.
	Start(records []json.RawMessage)
	OnRequest(request Request)
	OnMessage(message Message)
	OnTimer(name string)
}

// Request comes from a client. The page of a stage says which fields it has. It can be a part of a
// message or a record, such as a log entry. Numbers in Value, From and To are float64.
type Request struct {
	Client    string   `json:"client"`
	ID        uint64   `json:"msg_id"`
	Type      string   `json:"type"`
	Key       string   `json:"key,omitzero"`
	Value     any      `json:"value,omitzero"`
	From      any      `json:"from,omitzero"`
	To        any      `json:"to,omitzero"`
	Message   int      `json:"message,omitzero"`
	Delta     int      `json:"delta,omitzero"`
	Element   int      `json:"element,omitzero"`
	Documents []string `json:"documents,omitzero"`
	Group     int      `json:"group,omitzero"`
	Amount    int      `json:"amount,omitzero"`
}

// Message comes from a node.
type Message struct {
	From string
	Type string
	body json.RawMessage
}

// Decode gives the struct that the sender has passed to Send.
func Decode[T any](message Message) T {
	return Parse[T](message.body)
}

// Parse gives the value that was passed to Append or Rewrite.
func Parse[T any](text json.RawMessage) T {
	var value T
	if err := json.Unmarshal(text, &value); err != nil {
		panic(err)
	}
	return value
}

// Fields serves as the body of a message that needs no struct.
type Fields = map[string]any

// Node is the program's way to the other nodes, its timers and its disk.
type Node struct {
	Me    string
	Nodes []string
	Peers []string // All nodes but this one.
	// Neighbours are those that the stage `broadcast` suggests. They are known after Start.
	Neighbours []string
	Now        time.Duration // Each node has a clock of its own.
	Heartbeat  time.Duration
	Timeout    time.Duration
	Batch      int // The largest number of log entries that one message may carry.
	Random     *rand.Rand

	output     []envelope
	hasWritten bool
	waiting    [][]func() // The callbacks of each sync that is under way.
	ready      []func()   // The callbacks that need no sync.
}

type envelope struct {
	Src  string          `json:"src"`
	Dest string          `json:"dest"`
	Body json.RawMessage `json:"body"`
	Now  struct {
		Monotonic time.Duration `json:"monotonic"`
	} `json:"now,omitzero"`
}

// Send sends the exported fields of a struct, or Fields. The message may be lost, delayed, repeated
// or overtaken, also if it goes to this node. The field name "type" is taken.
func (n *Node) Send(to, kind string, body any) {
	fields := map[string]json.RawMessage{}
	if body != nil {
		fields = Parse[map[string]json.RawMessage](encode(body))
	}
	fields["type"] = encode(kind)
	n.output = append(n.output, envelope{Src: n.Me, Dest: to, Body: encode(fields)})
}

// Reply tells a client that a request without a result has succeeded.
func (n *Node) Reply(request Request) {
	n.Send(request.Client, "ok", Fields{"in_reply_to": request.ID})
}

// ReplyValue gives a client its result. nil stands for a key that does not exist.
func (n *Node) ReplyValue(request Request, value any) {
	if list := reflect.ValueOf(value); list.Kind() == reflect.Slice && list.IsNil() {
		value = []any{}
	}
	n.Send(request.Client, "ok", Fields{"in_reply_to": request.ID, "value": value})
}

// Fail tells a client that its request has failed.
func (n *Node) Fail(request Request, code int) {
	n.Send(request.Client, "error", Fields{"in_reply_to": request.ID, "code": code})
}

// Redirect sends a client to another node, or to any other node if `to` is empty.
func (n *Node) Redirect(request Request, to string) {
	body := Fields{"in_reply_to": request.ID, "code": Unavailable, "redirect": nil}
	if to != "" {
		body["redirect"] = to
	}
	n.Send(request.Client, "error", body)
}

// SetTimer makes a timer fire once. Setting it again replaces the earlier time.
func (n *Node) SetTimer(name string, after time.Duration) {
	n.Send("timer", "set", Fields{"name": name, "after": after})
}

// CancelTimer does nothing if the timer is not set.
func (n *Node) CancelTimer(name string) {
	n.Send("timer", "cancel", Fields{"name": name})
}

// Append adds a record to the journal. A power loss may take it until a sync has completed.
func (n *Node) Append(record any) {
	n.hasWritten = true
	n.Send("disk", "append", Fields{"record": record})
}

// Rewrite replaces the whole journal atomically. It needs a sync too.
func (n *Node) Rewrite(records ...any) {
	n.hasWritten = true
	n.Send("disk", "rewrite", Fields{"records": append([]any{}, records...)})
}

// Sync calls `then` once all that was written so far is durable. Other methods run meanwhile.
func (n *Node) Sync(then func()) {
	if n.hasWritten {
		n.hasWritten = false
		n.waiting = append(n.waiting, nil)
		n.Send("disk", "sync", nil)
	}
	if last := len(n.waiting) - 1; last >= 0 {
		n.waiting[last] = append(n.waiting[last], then)
	} else {
		n.ready = append(n.ready, then)
	}
}

// ReportLeads tells the lab that this node has won the election of a term.
func (n *Node) ReportLeads(term int) {
	n.Send("lab", "leads", Fields{"epoch": term})
}

// ReportExecuted tells the lab that this node has applied an entry.
func (n *Node) ReportExecuted(position int, entry any) {
	n.ReportExecutedIn("", position, entry)
}

// ReportExecutedIn is ReportExecuted for one of several Raft groups.
func (n *Node) ReportExecutedIn(log string, position int, entry any) {
	n.Send("lab", "executed", Fields{"log": log, "position": position, "entry": string(encode(entry))})
}

// Report tells the lab a fact that the page of a stage asks for.
func (n *Node) Report(name string, fields Fields) {
	n.Send("lab", "fact", Fields{"name": name, "value": fields})
}

// Run serves the lab. Each `init` makes a new program, because the lab uses a process many times.
func Run(create func(*Node) Program) {
	input, output := json.NewDecoder(os.Stdin), bufio.NewWriter(os.Stdout)
	os.Stdout = os.Stderr
	defer explainPanic()
	var node *Node
	var program Program
	for {
		var line envelope
		if input.Decode(&line) != nil {
			return
		}
		kind := Parse[struct{ Type string }](line.Body).Type
		if line.Src == "c0" && kind == "init" {
			node = newNode(line.Body)
			program = create(node)
		}
		node.Now = line.Now.Monotonic
		node.handle(program, Message{From: line.Src, Type: kind, body: line.Body})
		// A loop over a map of peers then sends in the same order in each run.
		slices.SortStableFunc(node.output, func(a, b envelope) int { return cmp.Compare(a.Dest, b.Dest) })
		for _, message := range node.output {
			fmt.Fprintf(output, "%s\n", encode(message))
		}
		node.output = nil
		fmt.Fprintln(output, "done")
		if output.Flush() != nil {
			return
		}
	}
}

// explainPanic prints your part of the stack and then the cause, since the lab quotes the last lines.
func explainPanic() {
	cause := recover()
	if cause == nil {
		return
	}
	lines := strings.Split(string(debug.Stack()), "\n")
	for i := len(lines) - 1; i > 0; i-- {
		if strings.HasPrefix(lines[i-1], "main.") && !strings.Contains(lines[i], "/node.go:") {
			place, _, _ := strings.Cut(strings.TrimSpace(lines[i]), " +0x")
			fmt.Println("at", place)
		}
	}
	fmt.Println("panic:", cause)
	os.Exit(2)
}

func newNode(body json.RawMessage) *Node {
	given := Parse[struct {
		Me                 string   `json:"node_id"`
		Nodes              []string `json:"node_ids"`
		Heartbeat, Timeout time.Duration
		Batch              int
		Seed               uint64
	}](body)
	isMe := func(node string) bool { return node == given.Me }
	return &Node{
		Me: given.Me, Nodes: given.Nodes, Peers: slices.DeleteFunc(slices.Clone(given.Nodes), isMe),
		Heartbeat: given.Heartbeat, Timeout: given.Timeout, Batch: given.Batch,
		Random: rand.New(rand.NewPCG(given.Seed, 0)),
		// After a kill, the journal may hold records that are not durable yet.
		hasWritten: true,
	}
}

func (n *Node) handle(program Program, message Message) {
	switch {
	case message.From == "c0" && message.Type == "init":
		about := Fields{"reusable": true, "views": true}
		n.Send("c0", "init_ok", Fields{"in_reply_to": 0, "stepped": true, "about": about})
		program.Start(Decode[struct{ Records []json.RawMessage }](message).Records)
	case message.From == "c0":
		n.Neighbours = Decode[struct{ Topology map[string][]string }](message).Topology[n.Me]
	case message.From == "timer":
		program.OnTimer(Decode[struct{ Name string }](message).Name)
	case message.From == "disk":
		n.ready, n.waiting = n.waiting[0], n.waiting[1:]
	case message.From == "lab":
		n.show(program)
	case message.From[0] == 'c':
		request := Decode[Request](message)
		request.Client = message.From
		program.OnRequest(request)
	default:
		program.OnMessage(message)
	}
	for len(n.ready) > 0 {
		then := n.ready[0]
		n.ready = n.ready[1:]
		then()
	}
}

// show puts the program's fields into the picture of a run.
func (n *Node) show(program Program) {
	role, fields := "", [][2]string{}
	for field, value := range reflect.Indirect(reflect.ValueOf(program)).Fields() {
		if field.Name == "role" {
			role = fmt.Sprint(value)
		} else if !field.Anonymous {
			fields = append(fields, [2]string{field.Name, fmt.Sprintf("%.200s", fmt.Sprint(value))})
		}
	}
	n.Send("lab", "view", Fields{"role": role, "fields": fields})
}

func encode(value any) json.RawMessage {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return text
}
