package dataplane_test

import (
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"go.uber.org/goleak"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

func embed(t *testing.T, table *routetable.Table, o dataplane.Options) *router {
	t.Helper()
	n, err := dataplane.NewNode(table, o)
	if err != nil {
		t.Fatal(err)
	}
	addr, err := n.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Stop(within(t)) })
	return &router{t: t, node: n, table: table, url: "amqp://" + addr.String(), hop: addr.String()}
}

func TestDirectEditsReachAttachedLinksAtOnce(t *testing.T) {
	t.Parallel()
	file, err := routetable.ParseFile("", []byte("COLOSSUS --> route:b\n"))
	if err != nil {
		t.Fatal(err)
	}
	for _, target := range []string{"", "COLOSSUS"} {
		r := embed(t, routetable.New(), dataplane.Options{RouteWait: -1})
		receivers := map[string]*amqp.Receiver{"a": r.receiver("a", nil), "b": r.receiver("b", nil)}
		s := r.sender(target)
		expect := func(receiver string) {
			t.Helper()
			outcome, want := make(chan string, 1), "Rejected"
			go func() { outcome <- r.outcome(s, message("COLOSSUS", "x")) }()
			if receiver != "" {
				r.take(receivers[receiver])
				want = "Accepted"
			}
			if got := <-outcome; !strings.Contains(got, want) {
				t.Fatalf("target %q: got %s, want %s", target, got, want)
			}
		}
		expect("")
		r.edited(r.table.Add("COLOSSUS", "route:a"))
		expect("a")
		r.edited(r.table.Replace("COLOSSUS", "route:b"))
		expect("b")
		r.edited(r.table.Delete("COLOSSUS", "route:b"))
		expect("")
		r.edited(r.table.LoadFile(file, routetable.LoadReplace))
		expect("b")
		r.edited(r.table.Clear())
		expect("")
		r.edited(r.table.Add("COLOSSUS", "route:a")) // the receivers have outlived Load and Clear
		expect("a")
	}
}

func TestADirectEditFreesAMessageThatWaitsForARoute(t *testing.T) {
	t.Parallel()
	r := embed(t, routetable.New(), dataplane.Options{RouteWait: time.Hour})
	rcv, s := r.receiver("a", nil), r.sender("COLOSSUS")
	outcome := make(chan string, 1)
	go func() { outcome <- r.outcome(s, message("", "x")) }()
	for ctx := within(t); r.node.Counters()["received"] == 0 && ctx.Err() == nil; {
		time.Sleep(time.Millisecond)
	}
	r.edited(r.table.Add("COLOSSUS", "route:a"))
	r.take(rcv)
	if got := <-outcome; got != "Accepted" {
		t.Errorf("got %s, want Accepted", got)
	}
}

func TestStopLeavesTheTableOpenAndNoGoroutine(t *testing.T) {
	table := routetable.New()
	before := goleak.IgnoreCurrent()
	for range 2 { // a second node can take the table over
		t.Run("", func(t *testing.T) {
			r := embed(t, table, dataplane.Options{})
			r.edited(table.Add("COLOSSUS", "route:a"))
			r.receiver("a", nil)
			if _, err := dataplane.NewNode(table, dataplane.Options{}); err == nil {
				t.Fatal("a second node runs on the table")
			}
			r.node.Stop(within(t))
			if n := table.Snapshot().Len(); n != 1 {
				t.Errorf("the table has %d routes after Stop, want only the caller's", n)
			}
			r.edited(table.Delete("COLOSSUS", "route:a"))
		})
	}
	goleak.VerifyNone(t, before)
}

func TestNewNodeNamesWhatIsWrong(t *testing.T) {
	t.Parallel()
	if n, err := dataplane.NewNode(nil, dataplane.Options{}); n != nil || err == nil || !strings.Contains(err.Error(), "table is nil") {
		t.Errorf("a nil table gave %v, %v", n, err)
	}
	for want, o := range map[string]dataplane.Options{
		`ID is "abc"`:                       {ID: "abc"},
		`ID is "0123456789abcdeg"`:          {ID: "0123456789abcdeg"},
		"LinkCredit is -1":                  {LinkCredit: -1},
		"LinkBytes is -1":                   {LinkBytes: -1},
		"DeliveryTimeout is -1s":            {DeliveryTimeout: -time.Second},
		"MaxFrame is 100":                   {MaxFrame: 100},
		"Memory is 1000":                    {Memory: 1000},
		"at most HardQueue, 10":             {HardQueue: 10},
		"Access.AnonymousRole is Role(9)":   {Access: dataplane.Access{AnonymousRole: 9}},
		"Access.Limits.Sessions is 1000000": {Access: dataplane.Access{Limits: dataplane.Limits{Sessions: 1e6}}},
		`Access.HTTP.RouteBy is "link"`:     {Access: dataplane.Access{HTTP: &dataplane.HTTPAccess{RouteBy: "link"}}},
	} {
		if n, err := dataplane.NewNode(routetable.New(), o); n != nil || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestListenFailsOnceTheNodeIsStopped(t *testing.T) {
	t.Parallel()
	n, err := dataplane.NewNode(routetable.New(), dataplane.Options{})
	if err != nil {
		t.Fatal(err)
	}
	stopped := make(chan struct{})
	go func() { n.Stop(t.Context()); close(stopped) }()
	for err == nil { // Stop has to end each listener that was opened beside it.
		_, err = n.Listen("127.0.0.1:0")
	}
	<-stopped
	if _, err = n.Listen("127.0.0.1:0"); err == nil || !strings.Contains(err.Error(), "the node is stopped") {
		t.Fatalf("got %v, want an error with %q", err, "the node is stopped")
	}
}
