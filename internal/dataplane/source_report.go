package dataplane

import (
	"cmp"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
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
	Silent       time.Duration

	lastError admin.Finding // the parts of LastError
	lack      lack
	flowedAt  int64 // see source.flowedAt
}

func (x *SourceState) setLastError(f admin.Finding) {
	x.lastError = f
	x.LastError = f.String()
}

// findings says why the source does not run as it should.
func (x *SourceState) findings() []admin.Finding {
	switch admin.SourceState(x.State) {
	case admin.SourceRunning, admin.SourceConnecting:
		return []admin.Finding{{Reason: x.Warning}}
	case admin.SourceElsewhere, admin.SourceDetached:
		return nil
	case admin.SourceWaiting:
		return x.lack.findings()
	}
	return []admin.Finding{x.lastError}
}

// describe returns the source's state. The caller holds sourceSet.mu.
func (s *source) describe() SourceState {
	defer s.lock()()
	x := s.report
	x.Source = s.config
	x.Origin = s.origin
	x.Held = len(s.held())
	x.flowedAt = s.flowedAt
	x.Warning = s.warning()
	if c := s.peer.conn; c != nil {
		x.Silent = c.transport.SilentFor()
	}
	l := s.link
	switch {
	case s.idleLink == nil:
	case s.missingForLink() != "":
		x.State = string(admin.SourceDetached)
		x.WaitingFor = s.missingForLink()
	default:
		x.State = string(admin.SourceWaiting)
		x.lack = s.missingForTarget()
		x.WaitingFor = cmp.Or(x.lack.String(), "its link") + " (detached)"
	}
	if l == nil || !s.attached {
		return x
	}
	x.Received += l.messages
	x.InFlight = l.credit.inFlight - len(s.held())
	x.State = string(admin.SourceRunning)
	if p := s.pause; p != nil {
		x.State = string(admin.SourcePaused)
		x.setLastError(p.reason)
	} else if x.lack = s.waitingFor(); x.lack.text != "" {
		x.WaitingFor = x.lack.String()
		x.State = string(admin.SourceWaiting)
	}
	return x
}
