package mesh

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/problem"
)

// Problems returns the configured peers that are down, and the peers that are silent.
func (m *Mesh) Problems() (all []problem.Problem) {
	for key := range m.watched.Range {
		c := key.(*conn)
		s := c.session.Load()
		if v := s.verdict(); v.IsSilent() && s.currentConn() == c {
			p := problem.OfSilentPeer(problem.TypePeer, s.name, v.Since, "calls go to other exposers, if there are any")
			p.Client = c.from
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b problem.Problem) int { return strings.Compare(a.Name, b.Name) })
	m.mu.Lock()
	defer m.mu.Unlock()
	var down []problem.Problem
	for _, p := range m.configured {
		if reason := p.failure.Load(); reason != nil {
			down = append(down, problem.Problem{
				Severity: problem.SeverityError,
				Type:     problem.TypePeer,
				Name:     p.name,
				State:    "unreachable",
				Reason:   "no connection",
				Error:    *reason,
			})
		}
	}
	return append(down, all...)
}
