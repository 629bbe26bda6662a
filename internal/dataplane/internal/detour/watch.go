package detour

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

const (
	// shownFor is how long a warning outlasts its last message, since some clients stay only for one.
	shownFor = time.Minute
	// maxTargets bounds the warnings, because clients choose the addresses.
	maxTargets = 20
)

// Watch has the latest detour of each target. The zero value is ready for use.
type Watch struct {
	mu       sync.Mutex
	byTarget map[string]detour
}

type detour struct {
	to     string
	client string
	at     time.Time
}

// Note records that a client has sent a message on a link to target, and that it was routed by the
// address to. That may be a view of the message.
func (w *Watch) Note(target, to, client string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forgetOld()
	if _, isKnown := w.byTarget[target]; !isKnown && len(w.byTarget) >= maxTargets {
		return
	}
	if w.byTarget == nil {
		w.byTarget = map[string]detour{}
	}
	w.byTarget[target] = detour{to: strings.Clone(to), client: client, at: time.Now()}
}

func (w *Watch) forgetOld() {
	maps.DeleteFunc(w.byTarget, func(_ string, d detour) bool { return time.Since(d.at) > shownFor })
}

// Problems returns a warning for each target that a recent message has passed by.
func (w *Watch) Problems() (all []problem.Problem) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forgetOld()
	for target, d := range w.byTarget {
		target = routetable.MaskUserinfo(target)
		all = append(all, problem.Problem{
			Severity: problem.SeverityWarning, Type: problem.TypeAddress, Name: target, State: problem.StateBypassed,
			Reason: fmt.Sprintf("a sender links to %q, which has no route, so its messages go to their own address, %q", target, routetable.MaskUserinfo(d.to)),
			Client: d.client,
			Advice: "give the link's target a receiver or a route; if this is intended, use a link without a target, or give the listener routeBy: to",
		})
	}
	slices.SortFunc(all, func(a, b problem.Problem) int { return cmp.Compare(a.Name, b.Name) })
	return all
}
