package events

import (
	"errors"
	"fmt"

	"github.com/fingerpost/fingerpost/internal/base/shownurl"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// configuredLink is the state of a link that this router dials. Router.mu guards router and failure.
type configuredLink struct {
	Link
	router  string // the id of the router that last answered there
	failure error  // why the last connection failed or ended; nil during the first
}

// shownURL names the link for operators.
func (l *Link) shownURL() string { return routetable.MaskUserinfo(shownurl.Of(l.URL)) }

// Problems returns the configured links that are down. A link is up whichever side has dialled it.
func (r *Router) Problems() (all []problem.Problem) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range r.configured {
		isIgnored := r.options.InCluster && errors.Is(l.failure, errSelf)
		if l.failure == nil || isIgnored || r.conns[linkPrefix+keyOf(l.router)] != nil {
			continue
		}
		all = append(all, problem.Problem{
			Severity: problem.SeverityError, Type: problem.TypeEventLink, Name: l.shownURL(), State: "down",
			Reason: fmt.Sprintf("no connection; when it returns, only the events of the last %v cross it", r.options.Window),
			Error:  disconnectReason(l.failure),
		})
	}
	return all
}
