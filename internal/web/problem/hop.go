package problem

import (
	"cmp"

	"github.com/fingerpost/fingerpost/forwarder"
	"github.com/fingerpost/fingerpost/internal/admin"
)

// HopHealth is the verdict on a dialled hop. The problems and the health page give it as the state.
type HopHealth string

// All but the last two are states of a [forwarder.HopState].
const (
	HopIdle      HopHealth = "idle"
	HopConnected HopHealth = "connected"
	HopAway      HopHealth = "away"
	HopRefused   HopHealth = "refused"
	HopFailed    HopHealth = "failed"
	HopDraining  HopHealth = "draining"
	HopDrained   HopHealth = "drained"
	HopBlocked   HopHealth = "blocked" // it takes nothing
	HopFailing   HopHealth = "failing" // it fails most copies
)

// JudgeHop returns a hop's health. An outage or a drain counts before what becomes of the copies.
func JudgeHop(h *forwarder.HopState) HopHealth {
	switch state := HopHealth(h.State); {
	case state != HopConnected && state != HopIdle:
		return state
	case h.Blocked:
		return HopBlocked
	case h.Failing:
		return HopFailing
	default:
		return state
	}
}

// IsDown reports whether the hop cannot be reached, or refuses its links.
func (h HopHealth) IsDown() bool { return h == HopAway || h == HopRefused || h == HopFailed }

// IsError reports whether the hop does not deliver, although no operator has drained it.
func (h HopHealth) IsError() bool { return h.IsDown() || h == HopBlocked || h == HopFailing }

func (f *Finder) unwellHops() (all []admin.Problem) {
	for _, h := range f.node.Hops() {
		if p := describeHop(&h); p.Severity != "" {
			all = append(all, p)
		}
	}
	return all
}

// describeHop gives no severity to a hop that is well.
func describeHop(h *forwarder.HopState) admin.Problem {
	health := JudgeHop(h)
	p := admin.Problem{Type: "hop", Name: h.Hop, State: string(health), Reason: h.Reason}
	switch {
	case health.IsDown():
		p.Severity = admin.SeverityError
		p.Reason = cmp.Or(p.Reason, "the router is connecting")
	case health.IsError():
		p.Severity = admin.SeverityError
	case health == HopDraining || health == HopDrained:
		p.Severity = admin.SeverityWarning
		p.Reason = "an operator has drained it, so it gets no new messages"
	case p.Reason != "":
		p.Severity = admin.SeverityWarning
	}
	return p
}
