package dataplane_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func (b *broker) containerIDs() (ids []string) {
	b.do(func() { ids = slices.Clone(b.ids) })
	return ids
}

func TestEachConnectionToABrokerHasItsOwnContainerID(t *testing.T) {
	t.Parallel()
	b := startBroker(t, failsOnBad(endsLink(wire.CondDecodeError)))
	r := start(t, dataplane.Options{Name: "r"}, "JOBS --> "+b.url+"/q", "ALIAS --> "+strings.Replace(b.url, "127.0.0.1", "localhost", 1)+"/q")
	s := r.send("")
	sendBoth := func() {
		for _, to := range []string{"JOBS", "ALIAS"} {
			s.wantAccepted(s.put(text(to, "good"), false))
		}
	}
	sendBoth()
	r.node.CutPeers()
	sendBoth()
	if got := slices.Sorted(slices.Values(b.containerIDs())); !slices.Equal(got, []string{"r", "r", "r/2", "r/2"}) {
		t.Fatalf("two spellings of the host, each connected twice: %q", got)
	}

	if err := r.node.SetSources([]dataplane.Source{{Name: "a", URL: b.url + "/a", To: "A"}, {Name: "b", URL: b.url + "/b", To: "B"}}); err != nil {
		t.Fatal(err)
	}
	r.until("both sources are connected", func() bool {
		return slices.Contains(b.containerIDs(), "r/source/a") && slices.Contains(b.containerIDs(), "r/source/b")
	})
	r.outcomeBeside(text("", "bad"))
	later := b.containerIDs()[4:]
	slices.Sort(later)
	if len(later) < 4 || !strings.HasPrefix(later[0], "r/probe/") || len(slices.Compact(slices.Clone(later))) != len(later) {
		t.Errorf("two sources and the probes: %q", later)
	}
}

func TestARouterIsListedByItsNameWhateverItsContainerID(t *testing.T) {
	t.Parallel()
	r := start(t, dataplane.Options{Name: "near"})
	s := r.send("")
	for _, to := range []string{"A", "B"} {
		far := start(t, dataplane.Options{}, "* --> null")
		r.addRoute(to, far.url)
		s.wantAccepted(s.put(text(to, "x"), false))
		if got := far.node.Connections(); len(got) != 1 || got[0].Container != "near" {
			t.Errorf("got %+v", got)
		}
	}
}
