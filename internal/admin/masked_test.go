package admin

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/routetable"
)

const secretReply = "$reply/0123456789abcdef/5ec2e75ec2e75ec2e75ec2e7"

// coreWithSecrets returns a core with another team's route and one of team a, both with a password, and a reply address.
func coreWithSecrets(t *testing.T, password string) *Core {
	t.Helper()
	c := New(routetable.New(), Options{})
	for _, cmd := range []Command{
		Add{Route: routetable.NewRoute("b/x", "amqp://u:"+password+"@h/x")},
		Add{Route: routetable.NewRoute("a/x", "amqp://u:"+password+"@h/x")},
		Subscribe{Origin: "link:1", Pattern: secretReply, Address: "link:1"},
	} {
		if _, err := c.Do(Caller{Role: access.RoleAdmin}, cmd); err != nil {
			t.Fatal(err)
		}
	}
	c.Register(Listing("link", func() []Entity { return []Entity{{"name": "to " + secretReply, "address": secretReply}} }, "address"))
	c.Register(Listing("file", func() []Entity { return []Entity{{"name": "table", "hash": "a1b2c3"}} }, "hash"))
	return c
}

func maskedCallers() []Caller {
	team := access.Account{Name: "a", Role: access.RoleOperator, Edits: &access.EditLists{Edit: []string{"a/*"}, EditTo: []string{"null", "amqp://a:own@h/*"}}}
	return []Caller{{User: "v", Role: access.RoleViewer}, CallerOf(&team, "")}
}

// answerText makes a request, after uploading its argument file if it has one.
func answerText(c *Core, caller Caller, operation string, arguments args) string {
	if file, ok := arguments["file"]; ok {
		mode := map[string]string{"DIFF": modeDiff, "LOAD-COMMIT": "replace"}[operation]
		begun, err := Call(c, caller, Request{Operation: "LOAD-BEGIN", Arguments: args{"mode": mode}})
		if err != nil {
			return err.Error()
		}
		arguments = args{"session": begun.(map[string]any)["session"], "text": file, "dryRun": true}
		Call(c, caller, Request{Operation: "LOAD-CHUNK", Arguments: arguments})
	}
	body, err := Call(c, caller, Request{Operation: operation, Arguments: arguments})
	return fmt.Sprint(body, err)
}

// The same requests go to two routers that differ in a password alone. One of them has the guess.
// Answers name the time of the router's start, so the clock must stand still.
func TestNoAnswerDependsOnAHiddenPassword(t *testing.T) {
	synctest.Test(t, compareAnswersWithAndWithoutTheGuess)
}

func compareAnswersWithAndWithoutTheGuess(t *testing.T) {
	const guess = "amqp://u:right@h/x"
	for _, caller := range maskedCallers() {
		for _, pattern := range []string{"a/x", "b/x"} {
			route := func(more args) args {
				more["pattern"], more["address"], more["dryRun"] = pattern, guess, true
				return more
			}
			line := pattern + " --> " + guess
			for _, r := range []Request{
				{Operation: "QUERY"},
				{Operation: "LINT"},
				{Operation: "EXPLAIN", Arguments: args{"address": pattern}},
				{Operation: "TEST", Arguments: args{"expect": []any{map[string]any{"address": pattern, "hops": []any{guess}}}}},
				{Operation: "DIFF", Arguments: args{"a": uint64(0)}},
				{Operation: "DIFF", Arguments: args{"file": line + "\n"}},
				{Operation: "DIFF", Arguments: args{"file": pattern + " --> amqp://u:1@h/x ; note=1\n" + line + " ; note=2\n"}},
				{Operation: "LOAD-COMMIT", Arguments: args{"file": line + "\n"}},
				{Operation: "LOAD-COMMIT", Arguments: args{"file": pattern + " --> amqp://***@h/x\n" + line + "\n"}},
				{Operation: "ADD", Arguments: route(args{})},
				{Operation: "SET", Arguments: route(args{"weight": int64(0)})},
				{Operation: "SET", Arguments: route(args{"dynamicHost": true})},
				{Operation: "REPLACE", Arguments: route(args{})},
				{Operation: "DELETE-ROUTE", Arguments: route(args{})},
				{Operation: "DELETE-PATTERN", Arguments: args{"pattern": pattern}},
				{Operation: "REPLACE-ALL", Arguments: args{"pattern": pattern, "addresses": []any{guess}}},
				{Operation: "SPLIT", Arguments: args{"pattern": pattern, "addresses": []any{guess}, "weights": []any{"5"}}},
				{Operation: "INSERT", Arguments: args{"pattern": "a/y", "address": "null", "before": pattern, "anchorAddress": guess}},
			} {
				right := answerText(coreWithSecrets(t, "right"), caller, r.Operation, r.Arguments)
				wrong := answerText(coreWithSecrets(t, "other"), caller, r.Operation, r.Arguments)
				if right != wrong {
					t.Errorf("%s, %s %v:\n%s\n%s", caller.User, r.Operation, r.Arguments, right, wrong)
				}
			}
		}
	}
}

func TestATeamEditsWithItsOwnLoginAndNamesOthersByTheMask(t *testing.T) {
	c, team := coreWithSecrets(t, "right"), maskedCallers()[1]
	for _, cmd := range []Command{
		Add{Route: routetable.NewRoute("a/x", "amqp://a:own@h/x")},
		Delete{Pattern: "a/x", Address: "amqp://***@h/x"},
		Delete{Pattern: "a/x", Address: "amqp://a:own@h/x"},
	} {
		if change, err := c.Do(team, cmd); err != nil || !change.Changed() {
			t.Errorf("%+v: %v", cmd, err)
		}
	}
}

func TestReplyAddressesAreShownOnlyWithPasswords(t *testing.T) {
	for _, caller := range append(maskedCallers(), Caller{Role: access.RoleOperator}) {
		c := coreWithSecrets(t, "right")
		routes, _, _ := Routes(c, caller, RouteFilter{}, PageQuery{Limit: 10})
		found, _, _ := Routes(c, caller, RouteFilter{}, PageQuery{Text: "/5ec2", Limit: 10})
		links, _ := Entities(c, caller, "link")
		w, _, _ := WatchAs(c, caller, true, func(event map[string]any) []byte { return fmt.Append(nil, event) })
		page, _ := w.Next()
		w.Close()
		for name, text := range map[string]string{
			"routes": fmt.Sprint(routes), "links": fmt.Sprint(links), "watch": string(page),
			"query":    answerText(c, caller, "QUERY", nil),
			"store":    answerText(c, caller, "STORE", args{"all": true}),
			"withdraw": answerText(c, caller, "WITHDRAW", args{"origin": "link:1", "dryRun": true}),
		} {
			if strings.Contains(text, secretReply) == caller.masksLogins() {
				t.Errorf("%q, %s: %s", caller.User, name, text)
			}
		}
		if files, _ := Entities(c, caller, "file"); (files[0]["hash"] == "a1b2c3") == caller.masksLogins() {
			t.Errorf("%q: got %v", caller.User, files)
		}
		if (len(found) == 0) != caller.masksLogins() {
			t.Errorf("%q: a search finds %d routes", caller.User, len(found))
		}
	}
}

func TestTheListOfNamesHidesAPasswordInAPattern(t *testing.T) {
	table := routetable.New()
	if _, err := table.Add("amqp://ann:s3cret@h/q", "null"); err != nil {
		t.Fatal(err)
	}
	names, _, err := Names(New(table, Options{}), Caller{Role: access.RoleViewer}, PageQuery{Limit: 10})
	if err != nil || len(names) != 1 || names[0].Pattern != "amqp://***@h/q" {
		t.Errorf("got %v, %v", names, err)
	}
}
