package load

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

func TestATurnChecksWhereItsMessagesArrive(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		source, decoy string
		copies        int // of the fourth message
		want          string
	}{
		"all arrive":           {source: "a", decoy: "b", copies: 1},
		"they reach the decoy": {source: "b", decoy: "a", copies: 1, want: "10 came to the wrong receiver"},
		"one is lost":          {source: "a", copies: 0, want: "1 copies were lost"},
		"one comes twice":      {source: "a", copies: 2, want: "1 came twice"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := startBroker(t, func(n uint64) int {
				if n == 3 {
					return c.copies
				}
				return 1
			}).options()
			o.Routed, o.Messages, o.Duration, o.Patience = &Routed{To: "a", Source: c.source, Decoy: c.decoy}, 10, time.Minute, time.Minute
			if c.copies == 0 || c.decoy == "a" { // the run waits in vain
				o.Patience = time.Second
			}
			x, err := Run(t.Context(), o)
			if err != nil || x.Peer.Sent != 10 {
				t.Fatalf("got %+v, %v", x.Peer, err)
			}
			if err := x.Peer.check(false); (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("got %v; want %q", err, c.want)
			}
		})
	}
}

func TestATurnFailsUnlessItsMessagesWereCarried(t *testing.T) {
	for name, c := range map[string]struct {
		f           Figures
		settled, ok bool
	}{
		"all were accepted":               {f: Figures{Sent: 2, Copies: 2, Accepted: 2}, ok: true},
		"one was rejected":                {f: Figures{Sent: 2, Copies: 1, Accepted: 1, Rejected: 1}},
		"none arrived in time":            {f: Figures{Sent: 2, Accepted: 2}},
		"a pre-settled one is lost":       {f: Figures{Sent: 2, Copies: 1, Lost: 1}, settled: true, ok: true},
		"a pre-settled one is unexpected": {f: Figures{Sent: 2, Copies: 2, Unexpected: 1}, settled: true},
	} {
		_, err := turn(t.Context(), Options{Settled: c.settled}, time.Second, func(context.Context, Options) (*Figures, error) { return &c.f, nil })()
		if (err == nil) != c.ok {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestARoutedMessageCarriesItsNumber(t *testing.T) {
	for _, x := range []Routed{
		{To: "dev/" + Number},
		{To: "dev", Properties: wire.Map{{Key: "k", Value: "dev/" + Number}}},
	} {
		head, number, err := x.head(&Options{Size: stampSize, Anonymous: true})
		putNumber(number, 1234567)
		var m wire.Message
		if err := cmp.Or(err, m.Parse(new(stamp).append(head))); err != nil {
			t.Fatal(err)
		}
		got, ok := m.ApplicationProperties.Get("k")
		if !ok {
			got = m.Properties.To
		}
		if got != "dev/01234567" {
			t.Errorf("%+v: got %q", x, got)
		}
	}
}
