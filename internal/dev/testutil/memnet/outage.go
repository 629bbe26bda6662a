package memnet

import (
	"sync"
	"sync/atomic"
	"time"

	tcp "github.com/fingerpost/fingerpost/internal/net/socket"
)

// outage holds back all bytes from and to one address.
type outage struct {
	isDead bool
	began  time.Time
	ended  chan struct{}
}

// Freeze makes an address look like a paused program: it accepts connections and acknowledges, but
// no byte passes. The test must call the result, which ends that.
func (n *Network) Freeze(address string) (resume func()) { return n.beginOutage(address, false) }

// Cut is like Freeze, for a host that has lost power: dials hang, and nothing is acknowledged.
func (n *Network) Cut(address string) (restore func()) { return n.beginOutage(address, true) }

func (n *Network) beginOutage(address string, isDead bool) (end func()) {
	o := &outage{isDead: isDead, began: time.Now(), ended: make(chan struct{})}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.outages == nil {
		n.outages = map[string]*outage{}
	}
	n.outages[address] = o
	return sync.OnceFunc(func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.outages, address)
		close(o.ended)
	})
}

func (n *Network) outageOf(addresses ...string) *outage {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, address := range addresses {
		if o := n.outages[address]; o != nil {
			return o
		}
	}
	return nil
}

// line is what the two ends of a connection share.
type line struct {
	network     *Network
	ends        []string
	isDiscarded atomic.Bool
}

// await returns when neither end has an outage.
func (l *line) await() {
	for o := l.network.outageOf(l.ends...); o != nil; o = l.network.outageOf(l.ends...) {
		<-o.ended
	}
}

// TCPState reports a keep-alive for each second of a power loss.
func (l *line) TCPState() (state tcp.TCPState) {
	if o := l.network.outageOf(l.ends...); o != nil && o.isDead {
		state.Quiet = time.Since(o.began)
		state.Repeats = int(state.Quiet / time.Second)
	}
	return state
}

// SetLinger drops the bytes that are held back, if seconds is 0.
func (l *line) SetLinger(seconds int) error {
	l.isDiscarded.Store(seconds == 0)
	return nil
}
