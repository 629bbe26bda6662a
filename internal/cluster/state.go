package cluster

import (
	"errors"
	"fmt"

	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// State is the state of a member.
type State = problem.MemberState

// The states that this package sets.
const (
	StateOK          = problem.MemberOK
	StateJoining     = problem.MemberJoining
	StateNoQuorum    = problem.MemberNoQuorum
	StateDiverged    = problem.MemberDiverged
	StateRefused     = problem.MemberRefused
	StateRemoved     = problem.MemberRemoved
	StateFailed      = problem.MemberFailed
	StateStopping    = problem.MemberStopping
	StateShutDown    = problem.MemberShutDown
	StateUnreachable = problem.MemberUnreachable
)

// States returns the states that a member can report for itself.
func States() []State {
	return []State{StateOK, StateJoining, StateNoQuorum, StateDiverged, StateRefused, StateRemoved, StateFailed}
}

// isTransient reports whether the state may end within the time that an edit waits.
func isTransient(s State) bool { return s == StateJoining || s == StateNoQuorum }

// stateError is an error that puts a member into a state.
type stateError struct {
	state  State
	reason string
	advice string

	disputed bool // this member follows the log, but another disputes it; see dispute.go
}

func (e *stateError) Error() string { return findingOf(e).String() }

func diverged(format string, args ...any) error {
	const advice = "run `routectl cluster reseed` at a member, which refuses if it would drop an edit, and then says what to do"
	return &stateError{state: StateDiverged, reason: fmt.Sprintf(format, args...), advice: advice}
}

// stateOf returns the state that the result of reading the log leads to.
func stateOf(err error) State {
	if e, ok := errors.AsType[*stateError](err); ok {
		return e.state
	}
	switch {
	case err == nil:
		return StateOK
	case errors.Is(err, nats.ErrUnavailable), errors.Is(err, nats.ErrNoLog), errors.Is(err, nats.ErrConflict), errors.Is(err, errUnacknowledged):
		return StateNoQuorum
	}
	return StateFailed
}

// findingOf returns the parts of Status.Reason.
func findingOf(err error) problem.Finding {
	if err == nil {
		return problem.Finding{}
	}
	if e, ok := errors.AsType[*stateError](err); ok {
		return problem.Finding{Reason: e.reason, Advice: e.advice}
	}
	// The error's own text says that nothing was changed. That would mislead, because the other
	// members apply the entry.
	if e, ok := errors.AsType[*routetable.StateError](err); ok {
		return problem.Finding{Reason: "it cannot write to its state directory", Error: e.Err.Error()}
	}
	return problem.Finding{Reason: err.Error()}
}

// errUnacknowledged leaves an entry in doubt.
var errUnacknowledged = errors.New("NATS has not acknowledged an entry")
