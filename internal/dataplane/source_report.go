package dataplane

import (
	"cmp"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// SourceState describes a source for operators. The counts begin when the source starts.
type SourceState struct {
	// Source is the source's configuration.
	Source
	// Origin is "config", or "operator" for a source that is stored in the table.
	Origin string
	// State is "connecting", "running", "waiting", "detached", "paused", "refused", "reconnecting",
	// "unused" or "elsewhere".
	State string

	// RunsAt names the members of a cluster that run a source of the table without a Member. That is one,
	// and each member of release 0.11.0. It is empty for any other source.
	RunsAt []string

	// WaitingFor says what is missing, if State is "waiting" or "detached".
	WaitingFor string
	// Warning describes a risk of losing messages although the source runs. It is usually empty.
	Warning string
	// LastError is the latest error. It remains after the source has recovered.
	LastError string
	// LastErrorAt is the time of LastError, or zero if there was no error.
	LastErrorAt time.Time

	// Received counts the messages that the broker has sent.
	Received uint64
	// Accepted counts the messages that were accepted at the broker, including dead-lettered
	// messages.
	Accepted uint64
	// DeadLettered counts the dead letters that were accepted.
	DeadLettered uint64
	// Expired counts the messages that expired and were not dead-lettered.
	Expired uint64
	// Retries counts the failed attempts after which a message was held.
	Retries uint64
	// InFlight is the number of messages whose copies have no outcome yet.
	InFlight int
	// Held is the number of messages that wait for a route, a retry or an operator.
	Held int
	// Silent is how long the connected broker has been silent. It is zero until the node has noticed.
	Silent time.Duration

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
