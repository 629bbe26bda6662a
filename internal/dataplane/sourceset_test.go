package dataplane_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// startWithCore starts a node without a listener that discards the messages for NAME.
func startWithCore(t *testing.T) (*router, *admin.Core) {
	table := routetable.New()
	core := admin.New(table, admin.Options{})
	r := &router{t: t, node: dataplane.New(core, patient), table: table}
	t.Cleanup(func() { r.node.Stop(context.Background()) })
	r.addRoute("NAME", "null")
	if err := r.node.SetSources(nil); err != nil {
		t.Fatal(err)
	}
	return r, core
}

func TestSourcesFollowTheObjectsOfTheTable(t *testing.T) {
	t.Parallel()
	b := startQueueBroker(t, text("", "x"))
	r, core := startWithCore(t)
	store := func(text string) {
		t.Helper()
		if _, err := core.Do(admin.Caller{Role: access.RoleOperator}, admin.SetObject{Name: "source/in", Text: text}); err != nil {
			t.Fatal(err)
		}
	}
	valid := fmt.Sprintf(`{"url": %q, "to": "NAME"}`, b.url)
	store(valid)
	r.awaitAccepted(b, 1)

	store(fmt.Sprintf(`{"url": %q, "unknown": true}`, b.url))
	r.until("the connection has ended", func() bool { return len(r.node.Connections()) == 0 })
	r.awaitSource("unused", `"unknown"`)

	store(valid)
	r.pull(dataplane.Source{URL: b.url, To: "OTHER"})
	switch all := r.node.Sources(); {
	case len(all) != 2 || all[0].Origin != "config" || all[0].To != "OTHER":
		t.Errorf("the sources are %+v, want two, the first from the config and to OTHER", all)
	case all[1].State != "unused":
		t.Errorf("the stored source of the same name is %s, want unused", all[1].State)
	}
}

func TestOnlyOperatorsChangeSources(t *testing.T) {
	t.Parallel()
	r, core := startWithCore(t)
	sources := core.Provider("source").(admin.Operator)
	for _, operation := range sources.Operations() {
		_, err := sources.Operate(admin.Caller{User: "vera", Role: access.RoleViewer}, operation, admin.Arguments{"name": "in"})
		if e, ok := errors.AsType[*admin.Error](err); !ok || e.Status != admin.StatusForbidden {
			t.Errorf("%s by a viewer: got %v", operation, err)
		}
	}
	arguments := admin.Arguments{"name": "in", "url": "amqp://127.0.0.1:1/q", "too": "NAME"}
	if _, err := sources.Operate(admin.Caller{Role: access.RoleOperator}, "ADD-SOURCE", arguments); err == nil || len(r.node.Sources()) > 0 {
		t.Errorf("with an unknown argument: got %v and %+v", err, r.node.Sources())
	}
}

func FuzzStoredSource(f *testing.F) {
	f.Add("in", `{"url":"amqp://127.0.0.1:1//queues/in","to":"A","selector":"a = 1","capabilities":["queue"]}`)
	f.Fuzz(func(t *testing.T, name, text string) {
		if err := dataplane.CheckStoredSource(name, text); err != nil {
			t.Error(err)
		}
	})
}

func TestAnEditOfOneSourceDoesNotReadTheOthersAgain(t *testing.T) {
	const others = 500
	r, core := startWithCore(t)
	operator := admin.Caller{Role: access.RoleOperator}
	for i := range others { // They run at no member, so nothing else allocates for them.
		object := admin.SetObject{Name: fmt.Sprint("source/other", i), Text: `{"url": "amqp://127.0.0.1:1/q", "member": "absent"}`}
		if _, err := core.Do(operator, object); err != nil {
			t.Fatal(err)
		}
	}
	sources := core.Provider("source").(admin.Operator)
	deleted := 0
	allocations := testing.AllocsPerRun(20, func() {
		if _, err := sources.Operate(operator, "DELETE-SOURCE", admin.Arguments{"name": fmt.Sprint("other", deleted)}); err != nil {
			t.Fatal(err)
		}
		deleted++
	})
	if allocations > others {
		t.Errorf("deleting one of %d sources allocates %v times", others, allocations)
	}
	if got := len(r.node.Sources()); got != others-deleted {
		t.Errorf("%d sources are left, want %d", got, others-deleted)
	}
}
