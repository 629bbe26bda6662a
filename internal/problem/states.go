package problem

// The node reports these states in its entities, and the problems, the metrics and routectl read
// them there. Both sides use these constants, so a renamed state cannot go unnoticed.

// HopState is the state of a dialled hop, or its health; see [HopState.Health].
type HopState string

// These are the states of a hop.
const (
	HopIdle      HopState = "idle"      // not connected, and not needed
	HopConnected HopState = "connected" // a connection is open
	HopRefused   HopState = "refused"   // connected, but refuses a link and has no other
	HopAway      HopState = "away"      // the node is reconnecting
	HopFailed    HopState = "failed"    // unreachable, and no longer needed
	HopDraining  HopState = "draining"  // drained, but copies are still in flight
	HopDrained   HopState = "drained"   // drained, and nothing is in flight

	// HopUnreachable appears only in problems: passed links or carriers cannot connect to the hop.
	HopUnreachable HopState = "unreachable"

	// Only a hop's health can be one of these.
	HopConnecting HopState = "connecting" // a dial has begun a moment ago, and has not failed
	HopSilent     HopState = "silent"     // the connection is open, but the hop is not heard
	HopBlocked    HopState = "blocked"    // the hop accepts no copies
	HopFailing    HopState = "failing"    // the hop fails most copies
)

// Health combines a hop's state with the fate of its copies. An outage or a drain takes precedence.
// The problems, the health page and the console all show this verdict.
func (s HopState) Health(isSilent, isBlocked, isFailing bool) HopState {
	switch {
	case s != HopConnected && s != HopIdle:
		return s
	case isSilent:
		return HopSilent
	case isBlocked:
		return HopBlocked
	case isFailing:
		return HopFailing
	}
	return s
}

// IsDown reports whether the hop cannot be reached, or refuses its links.
func (s HopState) IsDown() bool { return s == HopAway || s == HopRefused || s == HopFailed }

// IsError reports whether the hop does not deliver, although no operator has drained it.
func (s HopState) IsError() bool {
	isUnwell := s == HopSilent || s == HopBlocked || s == HopFailing
	return s.IsDown() || isUnwell
}

// These are the classes of a link.
const (
	LinkSender         = "sender"          // a client sends to a target
	LinkAnonymous      = "anonymous"       // a client sends to each message's own address
	LinkManagement     = "management"      // a client sends to $management
	LinkReceiver       = "receiver"        // a client receives
	LinkHop            = "hop"             // the router sends to a dialled hop
	LinkInlet          = "inlet"           // an adapter sends
	LinkPassedSender   = "passed-sender"   // a client sends to a broker
	LinkPassedReceiver = "passed-receiver" // a client receives from a broker
)

// These are the states of a passed link.
const (
	LinkAttaching = "attaching" // no broker has answered yet
	LinkAttached  = "attached"  // a broker serves the link
	LinkMoving    = "moving"    // the link waits to change its broker or its connection
)

// SourceState is the state of a source.
type SourceState string

// These are the states of a source.
const (
	SourceConnecting   SourceState = "connecting"   // the first attempt is under way
	SourceRunning      SourceState = "running"      // the broker has credit as far as there is capacity
	SourceWaiting      SourceState = "waiting"      // a route, a receiver or a hop is missing
	SourceDetached     SourceState = "detached"     // a carrier's name does not lead to another broker
	SourcePaused       SourceState = "paused"       // stopped until an operator or an edit resumes it
	SourceRefused      SourceState = "refused"      // the broker refuses the login or the link
	SourceReconnecting SourceState = "reconnecting" // the broker is unreachable, or the link has ended
	SourceUnused       SourceState = "unused"       // the source is stored, but invalid or overridden
	SourceElsewhere    SourceState = "elsewhere"    // another member of the cluster runs it
)

// These are the reasons why an address is unrouted. UnroutedReason has their words for people.
const (
	UnroutedHandlerGone = "handler gone"
	UnroutedNotWired    = "not wired"
	UnroutedNobodyReads = "nobody reads"
)

// StateWord returns the word that people read for the state of a problem or an entity of a type. JSON,
// metrics and alerts tell apart some states that mean the same to an operator.
func StateWord(kind, state string) string {
	hopIsDown := HopState(state).IsDown() || HopState(state) == HopUnreachable || state == StateStandbyDown
	switch {
	case state == StateOutlier:
		return string(HopFailing)
	case HopState(state) == HopAway, kind == TypeHop && hopIsDown:
		return StateDown
	}
	return state
}

// MemberState says whether a member accepts edits, or why not. A member on the roster routes messages in
// every state.
type MemberState string

// These are the states of a member.
const (
	MemberOK       MemberState = "ok"
	MemberJoining  MemberState = "joining"   // the member has not read the log since it started
	MemberNoQuorum MemberState = "no-quorum" // NATS, or a majority of its servers, is unavailable
	MemberDiverged MemberState = "diverged"  // this or another member has applied a different log
	MemberRefused  MemberState = "refused"   // the router has its own table, or another member's name
	MemberRemoved  MemberState = "removed"
	MemberFailed   MemberState = "failed" // the member cannot store or decode an entry, or NATS refuses it

	// Only the list of members has these states.
	MemberStopping    MemberState = "stopping"    // its shutdown has begun
	MemberShutDown    MemberState = "shut-down"   // it has announced its shutdown, and does not answer
	MemberUnreachable MemberState = "unreachable" // it does not answer, and may still be routing
)

// IsAbsent reports whether a member in this state does not answer.
func (s MemberState) IsAbsent() bool { return s == MemberShutDown || s == MemberUnreachable }
