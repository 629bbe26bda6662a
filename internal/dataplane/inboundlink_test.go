package dataplane_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

func heapBytes() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc + m.StackInuse
}

func ownAddress(i int) string  { return fmt.Sprintf("a/b/%d", i) }
func sameAddress(i int) string { return "news" }

// TestWhatOneWriteHolds has a client say in one write what depends on its own words before: answers come in the order of what was asked, and
// a message finds the receiver that attached just before it.
func TestWhatOneWriteHolds(t *testing.T) {
	for _, x := range []struct {
		name string
		say  func(c *rawClient)
		want []string
		rows int
	}{
		{"a receiver, its credit and a message to it", func(c *rawClient) {
			c.attach(1, "r1", "X")
			c.credit(1, 10)
			c.transfer(0, 0, "X")
		}, []string{"attach r1", "transfer 1"}, 1},
		{"a message before its receiver finds nobody", func(c *rawClient) {
			c.transfer(0, 0, "X")
			c.attach(1, "r1", "X")
			c.credit(1, 10)
			c.transfer(0, 1, "X")
		}, []string{"attach r1", "transfer 1"}, 1},
		{"a receiver that detaches at once leaves no row", func(c *rawClient) {
			c.attach(1, "r1", "X")
			c.detach(1)
			c.attach(1, "r1", "Y")
		}, []string{"attach r1", "detach 1", "attach r1"}, 1},
		{"credit after a detach, as go-amqp sends it, is ignored", func(c *rawClient) {
			c.attach(1, "r1", "X")
			c.detach(1)
			c.credit(1, 10)
			c.attach(1, "r2", "Y")
		}, []string{"attach r1", "detach 1", "attach r2"}, 1},
		{"one is refused among others", func(c *rawClient) {
			c.attach(1, "r1", "X")
			c.attach(2, "r2", "$secret")
			c.attach(3, "r3", "Y")
			c.credit(3, 1)
			c.transfer(0, 0, "Y")
		}, []string{"attach r1", "attach r2 refused", "detach 2 amqp:not-allowed", "attach r3", "transfer 3"}, 2},
		{"the second of a name takes the place of the first", func(c *rawClient) {
			c.attach(1, "r1", "X")
			c.attach(2, "r1", "X")
			c.credit(2, 5)
			c.transfer(0, 0, "X")
		}, []string{"attach r1", "detach 1 amqp:link:stolen", "attach r1", "transfer 2"}, 1},
	} {
		t.Run(x.name, func(t *testing.T) {
			r := start(t, dataplane.Options{})
			c := dialRaw(t, r)
			c.attachAnonymous(0)
			x.say(c)
			c.flush()
			if got := c.frames(len(x.want)); !slices.Equal(got, x.want) {
				t.Errorf("got %q\nwant %q", got, x.want)
			}
			c.sync(9)
			if n := r.table.Snapshot().Len(); n != x.rows {
				t.Errorf("the table has %d rows, want %d", n, x.rows)
			}
		})
	}
}

// TestManyLinksComeAndGo attaches many links, detaches a third in the same write, and breaks the connection: the answers come in order and
// the rows are those of the links that are there.
func TestManyLinksComeAndGo(t *testing.T) {
	const n = 3000
	r := start(t, dataplane.Options{})
	empty := make(chan struct{}, 1)
	r.table.OnChange(func(c routetable.Change) {
		if len(c.Removed) > 0 && r.table.Snapshot().Len() == 0 {
			select {
			case empty <- struct{}{}:
			default:
			}
		}
	})
	c := dialRaw(t, r)
	var want []string
	for i := range uint32(n) {
		c.attach(i, fmt.Sprint("link-", i), ownAddress(int(i%(n/2))))
		want = append(want, fmt.Sprint("attach link-", i))
		if i%3 == 2 {
			c.detach(i - 1)
			want = append(want, "detach")
		}
	}
	c.flush()
	got := c.frames(len(want))
	for i := range want {
		if strings.HasPrefix(want[i], "attach") && got[i] != want[i] || got[i][:6] != want[i][:6] {
			t.Fatalf("frame %d: got %q, want %q", i, got[i], want[i])
		}
	}
	if rows := r.table.Snapshot().Len(); rows != n-n/3 {
		t.Errorf("%d rows, want %d", rows, n-n/3)
	}
	c.nc.Close()
	select {
	case <-empty:
	case <-within(t).Done():
		t.Fatalf("%d rows are left of a connection that is gone", r.table.Snapshot().Len())
	}
}

// TestLinksComeAndGoUnderLoad has clients attach and detach while others send to the same addresses.
func TestLinksComeAndGoUnderLoad(t *testing.T) {
	r := start(t, dataplane.Options{})
	var running sync.WaitGroup
	for k := range 3 {
		c := dialRaw(t, r)
		c.attachAnonymous(0)
		running.Go(func() {
			for round := range uint32(50) {
				for i := range uint32(20) {
					c.attach(i+1, fmt.Sprintf("r-%d-%d", k, i), ownAddress(int(i)))
				}
				c.transfer(0, round, ownAddress(int(round%20)))
				for i := range uint32(20) {
					c.detach(i + 1)
				}
				if _, err := c.nc.Write(c.out); err != nil {
					t.Error(err)
					return
				}
				c.out = c.out[:0]
			}
		})
		running.Go(func() { // answers, and new credit
			if n := len(c.frames(50 * 40)); n != 50*40 {
				t.Error(n)
			}
		})
	}
	running.Wait()
	if n := r.table.Snapshot().Len(); n != 0 {
		t.Errorf("%d rows are left", n)
	}
}

// mostPerLink is what an idle receiver may cost in memory, with its route. It costs 790 bytes on amd64.
const mostPerLink = 800

func TestAnIdleLinkIsCheap(t *testing.T) {
	per := bytesPerIdleLink(t)
	if per <= 0 { // The memory of an earlier test was freed meanwhile.
		per = bytesPerIdleLink(t)
	}
	if per <= 0 || per > mostPerLink {
		t.Fatalf("an idle link takes %.0f bytes, want 1 to %d", per, mostPerLink)
	}
	t.Logf("%.0f bytes a link", per)
}

// bytesPerIdleLink attaches links in small rounds. The connection's write buffer and the table's batch
// keep the size of the largest burst, which depends on the scheduler and is no cost of a link.
func bytesPerIdleLink(t *testing.T) float64 {
	const n, round = 20_000, 100
	r := start(t, dataplane.Options{})
	c := dialRaw(t, r)
	before := heapBytes()
	for handle := range uint32(n) {
		c.attach(handle, fmt.Sprint("link-", handle), ownAddress(int(handle)))
		if handle%round == round-1 {
			c.flush()
			c.skip(round)
		}
	}
	c.out = nil
	return (float64(heapBytes()) - float64(before)) / n
}

func BenchmarkAttach(b *testing.B) {
	for _, x := range []struct {
		name    string
		address func(int) string
	}{{"own-address", ownAddress}, {"one-address", sameAddress}} {
		b.Run(x.name, func(b *testing.B) {
			r := start(b, dataplane.Options{})
			const most = 25_000
			var clients []*rawClient
			for left := b.N; left > 0; left -= most {
				clients = append(clients, dialRaw(b, r))
			}
			before := heapBytes()
			b.ReportAllocs()
			b.ResetTimer()
			left := b.N
			for k, c := range clients {
				n := min(left, most)
				c.attachMany(n, func(i int) string { return x.address(i + k*most) })
				left -= n
			}
			b.StopTimer()
			for _, c := range clients {
				c.out = nil
			}
			b.ReportMetric(float64(heapBytes()-before)/float64(b.N), "heap-B/link")
			for _, c := range clients {
				c.nc.Close()
			}
		})
	}
}

// A message of a transaction is not sent on as if it were of none: it could not be undone.
func TestAMessageOfATransactionIsRefused(t *testing.T) {
	r := start(t, dataplane.Options{}, "A --> null")
	c := dialRaw(t, r)
	a := wire.Attach{Name: "s", Role: engine.RoleSender, Source: &wire.Source{}, Target: &wire.Target{Address: "A", HasAddress: true}, HasInitialDeliveryCount: true}
	c.frame(a.Append)
	c.flush()
	c.want(wire.CodeAttach)
	c.want(wire.CodeFlow)
	state := wire.State{Kind: wire.Transactional, TxnID: []byte("1")}
	x := wire.Transfer{HasDeliveryID: true, Tag: []byte("1"), HasTag: true, State: state.Append(nil)}
	c.frame(x.Append)
	c.flush()
	var d wire.Detach
	if _, err := d.Parse(c.want(wire.CodeDetach)); err != nil || d.Error == nil || d.Error.Condition != wire.CondTxnUnknownID {
		t.Errorf("got %+v, %v", d, err)
	}
	if got := r.counter("received"); got != 0 {
		t.Errorf("%d messages were taken", got)
	}
}

// The router waits a moment for a client to close its socket. The client's routes must not wait with it.
func TestRoutesAreGoneWhenACloseIsAnswered(t *testing.T) {
	t.Parallel()
	r := start(t, dataplane.Options{})
	p := connectRaw(t, r, "receiver")
	p.frame((&wire.Attach{Name: "r", Role: wire.RoleReceiver, Source: &wire.Source{Address: "A", HasAddress: true}, Target: &wire.Target{}}).Append)
	p.await(t, wire.CodeAttach)
	p.frame((&wire.Close{}).Append)
	p.await(t, wire.CodeClose)
	if groups := r.table.Lookup("A"); len(groups) > 0 {
		t.Errorf("the table still has %v", groups)
	}
	if frame := p.flushAndRead(); frame != nil {
		t.Errorf("the close is followed by %x", frame)
	}
}
