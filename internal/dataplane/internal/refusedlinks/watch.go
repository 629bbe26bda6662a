package refusedlinks

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/fingerpost/fingerpost/internal/problem"
)

const (
	// window is the least time between two lines for one kind.
	window = time.Minute
	// retention is how long a kind is remembered. Kubernetes restarts a failing program every five minutes.
	retention = 10 * time.Minute
	// maxKinds bounds the memory, and so the lines in a window. A client chooses the addresses.
	maxKinds = 100
	// tolerated is how often a receiver may be refused without a problem, as one that is tried by hand is.
	tolerated = 2
)

// Kind is what repeated refusals have in common.
type Kind struct {
	IsReceiver         bool // the client wanted to receive
	Address, Condition string
	Site               string // the router's name, if the link asked to join
}

// Refusal is one refused link.
type Refusal struct {
	Kind
	Client, Text string
	IsOfSite     bool // a site has asked, for its own receivers or to join
}

type history struct {
	latest                Refusal
	count                 int
	first, last, loggedAt time.Time
	pause                 time.Duration // between the last two refusals
}

// isOngoing reports whether a receiver keeps being refused. That ends when it has missed two tries.
func (h *history) isOngoing(now time.Time) bool {
	isRepeated := h.count > tolerated || h.latest.IsOfSite
	return h.latest.IsReceiver && isRepeated && now.Sub(h.last) <= max(window, 2*h.pause)
}

// Watch remembers refusals. The zero value is ready for use.
type Watch struct {
	mu    sync.Mutex // a leaf
	kinds map[Kind]*history
}

// Note records a refusal, and reports whether it should be logged.
func (w *Watch) Note(r Refusal, now time.Time) (isDue bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forgetOld(now)
	h := w.kinds[r.Kind]
	if h == nil {
		h = &history{first: now, last: now}
		if len(w.kinds) >= maxKinds {
			old := w.oldestWithoutProblem(now)
			if old == nil {
				return false
			}
			delete(w.kinds, old.latest.Kind)
			h.loggedAt = old.loggedAt // Each place has one line in a window, whichever kind holds it.
		}
		w.kinds[r.Kind] = h
	}
	h.latest = r
	h.count++
	h.pause = now.Sub(h.last)
	h.last = now
	isDue = now.Sub(h.loggedAt) >= window
	if isDue {
		h.loggedAt = now
	}
	return isDue
}

func (w *Watch) oldestWithoutProblem(now time.Time) (oldest *history) {
	for _, h := range w.kinds {
		if !h.isOngoing(now) && (oldest == nil || h.last.Before(oldest.last)) {
			oldest = h
		}
	}
	return oldest
}

func (w *Watch) forgetOld(now time.Time) {
	if w.kinds == nil {
		w.kinds = map[Kind]*history{}
	}
	maps.DeleteFunc(w.kinds, func(_ Kind, h *history) bool { return now.Sub(h.last) > retention })
}

// Problems lists the addresses whose receivers keep being refused. A sender is told, and a receiver's
// application may only fall silent.
func (w *Watch) Problems(now time.Time) (all []problem.Problem) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forgetOld(now)
	for kind, h := range w.kinds {
		switch {
		case !h.isOngoing(now):
		case kind.Site != "":
			all = append(all, problem.Problem{
				Severity: problem.SeverityWarning, Type: problem.TypeSite, Name: kind.Site, State: problem.StateRefused, Since: h.first,
				Reason: "this router has refused its join", Error: h.latest.Text, Client: h.latest.Client,
				Advice: "remove the cause of that error, or run that router without a join",
			})
		case h.latest.IsOfSite:
			all = append(all, problem.OfRefusedAtHub(kind.Address, h.latest.Client, h.latest.Text, h.first))
		default:
			all = append(all, problem.Problem{
				Severity: problem.SeverityWarning, Type: problem.TypeReceiver, Name: cmp.Or(kind.Address, "(no address)"), State: problem.StateRefused, Since: h.first,
				Reason: fmt.Sprintf("its link was refused %d times", h.count),
				Error:  kind.Condition + ": " + h.latest.Text, Client: h.latest.Client,
			})
		}
	}
	slices.SortFunc(all, func(a, b problem.Problem) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Error, b.Error))
	})
	return all
}
