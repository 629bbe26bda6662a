package ctl

import (
	"bytes"
	"context"
	"encoding/json"
	"testing"
)

// answering is a router that gives every call the same answer, with the fields that it has in JSON.
type answering struct{ body any }

func (a answering) call(context.Context, call) (r reply, err error) {
	text, _ := json.Marshal(a.body)
	err = json.Unmarshal(text, &r.body)
	return r, err
}
func (answering) replyTo() string { return "back" }
func (answering) close()          {}

func TestHistoryMarksRevisionsThatThereIsNoWayBackTo(t *testing.T) {
	list := []revision{
		{Revision: 3, At: "2026-11-30T12:00:00Z", User: "alice", Command: "clear", Removed: 1},
		{Revision: 2, At: "2026-11-30T11:00:00Z", User: "alice", Command: "load t", Added: 1, Gone: true},
		{Revision: 4, At: "2026-11-30T12:30:00Z", User: "alice", Command: "component release prod a=b", Objects: 1},
		{Revision: 5, At: "2026-11-30T12:40:00Z", User: "alice", Command: "rollback 1", Objects: 2, Updated: 1},
	}
	for _, c := range []struct {
		name string
		list []revision
		want string
	}{
		{"objects", list[2:], "" +
			"REVISION  AT                    WHO    CHANGES              COMMAND\n" +
			"4         2026-11-30 12:30:00Z  alice  1 object             component release prod a=b\n" +
			"5         2026-11-30 12:40:00Z  alice  +0 -0 ~1, 2 objects  rollback 1\n"},
		{"one is gone", list[:2], "" +
			"REVISION  AT                    WHO    CHANGES   COMMAND\n" +
			"3         2026-11-30 12:00:00Z  alice  +0 -1 ~0  clear\n" +
			"2 x       2026-11-30 11:00:00Z  alice  +1 -0 ~0  load t\n" +
			"x: too old to roll back to\n"},
		{"none is", list[:1], "" +
			"REVISION  AT                    WHO    CHANGES   COMMAND\n" +
			"3         2026-11-30 12:00:00Z  alice  +0 -1 ~0  clear\n"},
	} {
		var out bytes.Buffer
		r := &run{
			management: answering{c.list},
			env:        Env{Stdin: &bytes.Buffer{}, Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }},
		}
		if status := r.run(context.Background(), []string{"history"}); status != exitDone || out.String() != c.want {
			t.Errorf("%s: exit %d, got\n%s\nwant\n%s", c.name, status, &out, c.want)
		}
	}
}

func TestExplainTellsOfAHandlerThatIsGone(t *testing.T) {
	var out bytes.Buffer
	r := &run{
		management: answering{explanation{Address: "A", Revision: 9, Emptied: &emptied{"A*", 7, "2026-11-30T12:00:00Z"}}},
		env:        Env{Stdin: &bytes.Buffer{}, Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }},
	}
	want := "\"A\": no route matches (revision 9)\nroute removed: the last route of A* was removed in revision 7, at 2026-11-30T12:00:00Z\n"
	if status := r.run(context.Background(), []string{"explain", "A"}); status != exitNo || out.String() != want {
		t.Errorf("exit %d, got\n%s\nwant\n%s", status, &out, want)
	}
}
