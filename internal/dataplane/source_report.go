package dataplane

import (
	"cmp"
	"time"

	"github.com/fingerpost/fingerpost/internal/problem"
)

// SourceState describes a source for operators. forwarder.SourceState documents its fields.
type SourceState struct {
	Source
	Origin string
	State  string

	RunsAt []string

	WaitingFor  string
	Warning     string
	LastError   string
	LastErrorAt time.Time

	Received     uint64
	Accepted     uint64
	DeadLettered uint64
	Expired      uint64
	Retries      uint64
	InFlight     int
	Held         int
	SetAside     int
	SetAsideFor  string
	Silent       time.Duration

	stuck    int           // see attempts.Summary
	emptyFor time.Duration // see pullWindow.emptyFor

	lastError problem.Finding // the parts of LastError
	lack      lack
	flowedAt  int64 // see source.flowedAt
}

func (x *SourceState) setLastError(f problem.Finding) {
	x.lastError = f
	x.LastError = f.String()
}

// findings says why the source does not run as it should.
func (x *SourceState) findings() []problem.Finding {
	switch problem.SourceState(x.State) {
	case problem.SourceRunning, problem.SourceConnecting:
		return []problem.Finding{{Reason: x.Warning}}
	case problem.SourceElsewhere, problem.SourceDetached:
		return nil
	case problem.SourceWaiting:
		return x.lack.findings()
	}
	return []problem.Finding{x.lastError}
}

// describe returns the source's state. The caller holds sourceSet.mu.
func (s *source) describe() SourceState {
	defer s.lock()()
	x := s.report
	x.Source = s.config
	x.Origin = s.origin
	x.Held = len(s.held())
	failing := s.attempts.Summary()
	x.SetAside = failing.Aside
	if x.SetAside == 0 {
		x.SetAsideFor = ""
	}
	x.stuck = failing.Stuck
	x.flowedAt = s.flowedAt
	x.Warning = s.warning()
	if c := s.peer.conn; c != nil {
		x.Silent = c.transport.SilentFor()
	}
	l := s.link
	switch {
	case s.idleLink == nil:
	case s.missingForLink() != "":
		x.State = string(problem.SourceDetached)
		x.WaitingFor = s.missingForLink()
	default:
		x.State = string(problem.SourceWaiting)
		x.lack = s.missingForTarget()
		x.WaitingFor = cmp.Or(x.lack.String(), "its link") + " (detached)"
	}
	if l == nil || !s.attached {
		return x
	}
	if l.reassembly.unfinished() == 0 {
		x.emptyFor = s.window.emptyFor()
	}
	x.Received += l.messages
	x.InFlight = l.credit.inFlight - len(s.held())
	x.State = string(problem.SourceRunning)
	if p := s.pause; p != nil {
		x.State = string(problem.SourcePaused)
		x.setLastError(p.reason)
	} else if x.lack = s.waitingFor(); x.lack.text != "" {
		x.WaitingFor = x.lack.String()
		x.State = string(problem.SourceWaiting)
	}
	return x
}
