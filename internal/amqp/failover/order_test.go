package failover

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp"
)

// threeAddresses is a hop with the addresses a, b and c, which has been dialled once at a.
type threeAddresses struct {
	*Tracker
	hop       Hop
	addresses []amqp.DialOptions
	cleared   int
}

func newThreeAddresses(spreads bool, dial func(context.Context, string) (net.Conn, error)) *threeAddresses {
	x := &threeAddresses{}
	x.Tracker = NewTracker(Options{Log: slog.New(slog.DiscardHandler), Cleared: func(string) { x.cleared++ }})
	for _, name := range []string{"a", "b", "c"} {
		x.addresses = append(x.addresses, amqp.DialOptions{Address: name, Connect: dial})
	}
	x.hop = Hop{Name: "hop", Spreads: func() bool { return spreads }, Addresses: func() ([]amqp.DialOptions, error) { return x.addresses, nil }}
	for _, report := range x.Attempts(x.hop, x.addresses, "b", "c") {
		report(nil)
	}
	return x
}

func TestTheOrderOfAttempts(t *testing.T) {
	for name, c := range map[string]struct {
		spreads              bool
		inUse, relayed, down string
		want                 string
	}{
		"the list's order":                 {want: "abc"},
		"a failed address comes last":      {down: "a", want: "bca"},
		"the address in use comes first":   {inUse: "c", want: "cab"},
		"the list decides among those":     {inUse: "ccb", want: "bca"},
		"one in use that has failed":       {inUse: "b", down: "b", want: "acb"},
		"relayed clients hold no address":  {relayed: "b", want: "abc"},
		"a spread hop goes on in turn":     {spreads: true, inUse: "bbc", want: "bca"},
		"a spread hop skips a failed node": {spreads: true, down: "b", want: "cab"},
	} {
		x := newThreeAddresses(c.spreads, nil)
		for _, at := range c.inUse {
			x.Count("hop", string(at), 1)
		}
		x.CountRelayed("hop", c.relayed, 1)
		x.Note("hop", c.down, io.EOF)
		got := ""
		for i := range x.Attempts(x.hop, x.addresses) {
			got += x.addresses[i].Address
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestADialThatSucceedsEndsAnOutage(t *testing.T) {
	x := newThreeAddresses(false, nil)
	x.Note("hop", "a", io.EOF)
	x.Note("hop", "a", nil)
	if x.cleared != 1 {
		t.Errorf("the owner was told %d times, want once", x.cleared)
	}
}

func TestChecksWaitForASlowAddressAndNoticeAHangUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newThreeAddresses(false, func(ctx context.Context, address string) (net.Conn, error) {
			time.Sleep(2300 * time.Millisecond)
			near, far := net.Pipe()
			go func() {
				defer far.Close()
				if address != "c" {
					io.Copy(far, far) // It answers a header with the same.
				}
			}()
			return near, ctx.Err()
		})
		x.Note("hop", "a", io.EOF)
		time.Sleep(checkEvery)
		x.check(t.Context())
		for i, want := range []State{Up, Up, Down} {
			if got := x.Report()["hop"][i]; got.State != want {
				t.Errorf("got %+v, want %s", got, want)
			}
		}
	})
}

func TestAHopKeepsItsAddressesIfItsSettingsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newThreeAddresses(false, nil)
		x.hops["hop"].Addresses = func() ([]amqp.DialOptions, error) { return nil, errors.New("no settings") }
		time.Sleep(checkEvery)
		x.check(t.Context())
		if x.IsDown("hop") {
			t.Error("the hop is down, want it up")
		}
	})
}
