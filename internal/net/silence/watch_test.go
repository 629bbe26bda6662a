package silence

import (
	"net"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// scriptedPeer is a connection and its reader, whose states a test sets.
type scriptedPeer struct {
	net.Conn
	tcp      socket.TCPState
	isPaused bool
}

func (p *scriptedPeer) TCPState() socket.TCPState { return p.tcp }
func (p *scriptedPeer) Waiting() (uint32, bool)   { return 1, !p.isPaused }

// loseAll gives the peer the state of TCP's back-off at a time after its last acknowledgement.
func (p *scriptedPeer) loseAll(at time.Duration) {
	p.tcp = socket.TCPState{Quiet: at}
	const firstTimeout = 200 * time.Millisecond
	for try := firstTimeout; try <= at; try = 2*try + firstTimeout {
		p.tcp.Repeats++
	}
}

var origin = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

func judgeUntil(end time.Duration, owes bool, script func(*scriptedPeer, time.Duration)) (v Verdict) {
	p := &scriptedPeer{}
	w := NewWatch(p, p)
	for at := time.Duration(0); at <= end; at += Every {
		script(p, at)
		v = w.Judge(origin.Add(at), owes)
	}
	return v
}

func TestJudge(t *testing.T) {
	quiet := func(*scriptedPeer, time.Duration) {}
	for name, c := range map[string]struct {
		after  time.Duration
		owes   bool
		script func(*scriptedPeer, time.Duration)
		want   State
	}{
		"a host is late before it is dead":      {DeadAfter - Every, false, (*scriptedPeer).loseAll, Late},
		"a host that drops everything is dead":  {DeadAfter, false, (*scriptedPeer).loseAll, Dead},
		"a program is late before it is mute":   {MuteAfter - Every, true, quiet, Late},
		"a program that owes an answer is mute": {MuteAfter, true, quiet, Mute},
		"a program that owes nothing answers":   {time.Minute, false, quiet, Answering},
		"a peer that is not read answers":       {time.Minute, true, func(p *scriptedPeer, _ time.Duration) { p.isPaused = true }, Answering},
		"part of a TLS record is an answer":     {time.Minute, true, func(p *scriptedPeer, _ time.Duration) { p.tcp.Received++ }, Answering},
		"a full socket is not dead":             {time.Minute, false, func(p *scriptedPeer, at time.Duration) { p.tcp.Quiet = at }, Late},
		"a question may wait behind other bytes": {time.Minute, true, func(p *scriptedPeer, _ time.Duration) {
			p.tcp.HasUnsent = true
			p.tcp.Acknowledged++
		}, Answering},
		"a host that returns is not mute": {30 * time.Second, true, func(p *scriptedPeer, at time.Duration) {
			p.tcp = socket.TCPState{}
			if at < 27*time.Second {
				p.loseAll(at)
			}
		}, Answering},
	} {
		t.Run(name, func(t *testing.T) {
			if got := judgeUntil(c.after, c.owes, c.script).State; got != c.want {
				t.Errorf("the state is %d, want %d", got, c.want)
			}
		})
	}
}

func TestAPauseOfTheWatcherIsNoSilence(t *testing.T) {
	p := &scriptedPeer{}
	w := NewWatch(p, p)
	w.Judge(origin, true)
	if v := w.Judge(origin.Add(time.Minute), true); v.State != Answering {
		t.Errorf("the state is %d, want Answering", v.State)
	}
}

func TestAfterABlipOnlyTheNextTryOfTCPShowsADeadPeer(t *testing.T) {
	standby := Verdict{Since: origin.Add(15 * time.Second)}
	for after, want := range map[time.Duration]bool{24 * time.Second: false, 27 * time.Second: true} {
		if got := judgeUntil(after, false, (*scriptedPeer).loseAll).IsStillDeadBeside(standby); got != want {
			t.Errorf("after %v it is still dead: %t, want %t", after, got, want)
		}
	}
}

// keptAlive counts the changes of its keep-alives.
type keptAlive struct {
	scriptedPeer
	changes int
}

func (p *keptAlive) SetKeepAliveConfig(net.KeepAliveConfig) error {
	p.changes++
	return nil
}

func TestAQuietWatchCountsFromTheFirstRetransmission(t *testing.T) {
	const idle = 14 * time.Second
	p := &keptAlive{}
	w := NewWatch(p, p)
	w.StaysQuiet = true
	want := map[time.Duration]State{idle: Answering, idle + DeadAfter - Every: Late, idle + DeadAfter: Dead}
	for at := time.Duration(0); at <= idle+DeadAfter; at += Every {
		p.loseAll(at - idle)
		p.tcp.Quiet = at
		got := w.Judge(origin.Add(at), false).State
		if state, ok := want[at]; ok && got != state {
			t.Errorf("after %v the state is %d, want %d", at, got, state)
		}
	}
	if p.changes != 0 {
		t.Errorf("the keep-alives were changed %d times, want never", p.changes)
	}
}
