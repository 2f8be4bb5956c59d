// What a play has left at a server, and how two plays differ.

package main

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/history/v1"
	"google.golang.org/protobuf/encoding/protojson"
)

// Fields that only Temporal's server has. docs/reference/temporal.md lists them.
var leftOut = []string{"taskId", "prevAutoResetPoints"}

// Fields that differ in each play. They have to be set at both servers, or at none.
var varying = []string{
	"eventTime", "workflowExecutionExpirationTime", "requestId", "historySizeBytes", "namespaceId",
	"parentWorkflowNamespaceId",
}

var serverFailure = regexp.MustCompile(`\.(server|timeout)FailureInfo`)

type transcript struct {
	histories []runHistory
	// The codes with which calls were answered that may be refused.
	answers []string
	// Why the play could not go on.
	err error
}

type runHistory struct {
	name   string
	events []fields
}

// The values of an event, by their paths.
type fields map[string]string

type difference struct {
	place, field, there, here string
}

func (one difference) String() string {
	return fmt.Sprintf("%s: %s is %.120q there and %.120q here", one.place, one.field, one.there, one.here)
}

// flatten returns the fields of an event. The replacer takes out the ids of one play.
func flatten(event *history.HistoryEvent, ids *strings.Replacer) fields {
	var tree any
	check(json.Unmarshal([]byte(ids.Replace(string(must(protojson.Marshal(event))))), &tree))
	found := fields{}
	found.add("", "", tree)
	for path, value := range found {
		if strings.HasSuffix(path, ".data") {
			found[path] = ids.Replace(string(must(base64.StdEncoding.DecodeString(value))))
		}
		// Each server has its own words for a wrong command and for a timeout.
		if kind := serverFailure.FindStringIndex(path); kind != nil && found[path[:kind[0]]+".message"] != "" {
			found[path[:kind[0]]+".message"] = "set"
		}
	}
	// The next run begins a second after this one has, however long that has taken.
	const pause = ".workflowExecutionStartedEventAttributes.firstWorkflowTaskBackoff"
	started := event.GetWorkflowExecutionStartedEventAttributes()
	if started.GetContinuedExecutionRunId() != "" && started.GetFirstWorkflowTaskBackoff().AsDuration() <= time.Second {
		delete(found, pause)
	}
	return found
}

func (found fields) add(path, name string, value any) {
	if slices.Contains(leftOut, name) {
		return
	}
	if slices.Contains(varying, name) {
		value = "set"
	}
	switch value := value.(type) {
	case map[string]any:
		if len(value) == 0 {
			found[path] = "{}"
		}
		for name, inner := range value {
			found.add(path+"."+name, name, inner)
		}
	case []any:
		for at, inner := range value {
			found.add(fmt.Sprintf("%s[%d]", path, at), "", inner)
		}
	default:
		found[path] = fmt.Sprint(value)
	}
}

func differences(there, here transcript) []difference {
	var found []difference
	for at := range max(len(there.answers), len(here.answers)) {
		if left, right := item(there.answers, at), item(here.answers, at); left != right {
			found = append(found, difference{"a call", "the answer " + left, left, right})
			break
		}
	}
	for at := range max(len(there.histories), len(here.histories)) {
		found = append(found, historyDifferences(item(there.histories, at), item(here.histories, at))...)
	}
	return found
}

// historyDifferences ends at the first event of another type, since all later ids differ then.
func historyDifferences(there, here runHistory) []difference {
	var found []difference
	for at := range max(len(there.events), len(here.events)) {
		place := fmt.Sprintf("%s, event %d", max(there.name, here.name), at+1)
		left, right := item(there.events, at), item(here.events, at)
		if kind := left[".eventType"]; kind != right[".eventType"] {
			return append(found, difference{place, "the event " + kind, kind, right[".eventType"]})
		}
		paths := fields{}
		maps.Copy(paths, left)
		maps.Copy(paths, right)
		for _, path := range slices.Sorted(maps.Keys(paths)) {
			if left[path] != right[path] {
				found = append(found, difference{place, path, left[path], right[path]})
			}
		}
	}
	return found
}

// item returns the zero value behind the end.
func item[T any](all []T, at int) (found T) {
	if at < len(all) {
		found = all[at]
	}
	return found
}

// checkPlanted changes a transcript in each way in which another one can differ.
func checkPlanted(right transcript) error {
	changes := map[string]func(events []fields) []fields{
		"another value":  func(events []fields) []fields { events[2][".eventId"] = "0"; return events },
		"a field more":   func(events []fields) []fields { events[1][".version"] = "1"; return events },
		"a field less":   func(events []fields) []fields { delete(events[0], ".eventTime"); return events },
		"an event less":  func(events []fields) []fields { return events[:len(events)-1] },
		"an event more":  func(events []fields) []fields { return append(events, events[0]) },
		"swapped events": func(events []fields) []fields { events[1], events[2] = events[2], events[1]; return events },
	}
	for name, change := range changes {
		var events []fields
		for _, event := range right.histories[0].events {
			events = append(events, maps.Clone(event))
		}
		wrong := transcript{histories: slices.Clone(right.histories), answers: right.answers}
		wrong.histories[0].events = change(events)
		if len(differences(right, wrong)) == 0 {
			return errors.New(name + " is not found")
		}
	}
	return nil
}

// checkKinds makes sure that the generator reaches the events that Quorate writes.
func checkKinds(compared []comparison) error {
	missing := map[string]bool{}
	for kind := enums.EVENT_TYPE_WORKFLOW_EXECUTION_STARTED; kind <= enums.EVENT_TYPE_UPSERT_WORKFLOW_SEARCH_ATTRIBUTES; kind++ {
		missing[enums.EventType_name[int32(kind)]] = true
	}
	for _, name := range []string{"EXECUTION_UPDATE_ACCEPTED", "EXECUTION_UPDATE_COMPLETED", "PROPERTIES_MODIFIED"} {
		missing["EVENT_TYPE_WORKFLOW_"+name] = true
	}
	for _, one := range compared {
		for _, history := range one.there.histories {
			for _, event := range history.events {
				delete(missing, event[".eventType"])
			}
		}
	}
	if len(missing) != 0 {
		return fmt.Errorf("none is of %v", slices.Sorted(maps.Keys(missing)))
	}
	return nil
}
