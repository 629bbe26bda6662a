package diagnosis

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/wake"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// splitAfter is how long an address may be split before that is a problem. A move splits an address
// while the old queue is emptied.
const splitAfter = 5 * time.Minute

// A survey costs time in proportion to its addresses, so a large one is taken less often.
const (
	surveyEvery     = 10 * time.Second
	pausePerAddress = 2 * time.Millisecond
)

// site is an address at a hop.
type site struct{ address, hop string }

// splitWatch remembers where senders have been sending without a receiver.
type splitWatch struct {
	since    map[site]time.Time
	lookedAt time.Time
}

func (f *Finder) watchAddresses(ctx context.Context) {
	w := splitWatch{lookedAt: time.Now()}
	for pause := surveyEvery; ; {
		if !wake.After(ctx.Done(), pause) {
			return
		}
		if !f.maySpanBrokers() {
			continue
		}
		report, err := admin.Survey(f.core, admin.Caller{Role: access.RoleViewer}, survey.Query{})
		if err != nil { // Only a query with a pattern or for backlogs can fail.
			continue
		}
		f.split.Store(new(w.look(report.Addresses, time.Now())))
		pause = surveyEvery + time.Duration(len(report.Addresses))*pausePerAddress
	}
}

// maySpanBrokers reports whether links can have been passed to two brokers.
func (f *Finder) maySpanBrokers() bool {
	// The count includes the shared series "other", which always exists.
	const oneAndOther = 2
	return f.core.Provider("member") != nil || len(f.passed.Counts().Hops) > oneAndOther
}

// look returns the addresses that have been split for too long. A split begins with a message, and
// lasts while its senders are attached or keep coming back.
func (w *splitWatch) look(addresses []*survey.Address, now time.Time) (all []problem.Problem) {
	since := map[site]time.Time{}
	for _, a := range addresses {
		receiving := hopsWithLinks(a.Receivers)
		isReported := false
		for _, e := range a.Senders {
			if len(receiving) == 0 || e.LastMessage == nil || slices.Contains(receiving, e.Hop) {
				continue
			}
			at := site{a.Address, e.Hop}
			began, wasSplit := w.since[at]
			switch {
			case wasSplit && (e.Links > 0 || now.Sub(*e.LastMessage) < splitAfter):
			case !e.LastMessage.Before(w.lookedAt.Truncate(time.Millisecond)):
				began = *e.LastMessage
			default:
				continue
			}
			since[at] = began
			if age := now.Sub(began); age >= splitAfter && !isReported {
				all = append(all, describeSplit(at, receiving, age))
				isReported = true
			}
		}
	}
	w.since = since
	w.lookedAt = now
	return all
}

func hopsWithLinks(ends []survey.End) (hops []string) {
	for _, e := range ends {
		if e.Links > 0 {
			hops = append(hops, e.Hop)
		}
	}
	return hops
}

func describeSplit(at site, receiving []string, age time.Duration) problem.Problem {
	return problem.Problem{
		Severity: problem.SeverityWarning, Type: problem.TypeAddress, Name: at.address, State: "split",
		Reason: fmt.Sprintf("for %d minutes its senders have sent to %s, while all its receivers are at %s", age/time.Minute, at.hop, problem.ListSome(receiving)),
	}
}
