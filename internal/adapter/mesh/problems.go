package mesh

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// Problems returns the configured peers that are down, and the peers that are silent.
func (m *Mesh) Problems() (all []admin.Problem) {
	for key := range m.watched.Range {
		c := key.(*conn)
		s := c.session.Load()
		if v := s.verdict(); v.IsSilent() && s.currentConn() == c {
			p := admin.SilentProblem(admin.TypePeer, s.name, v.Since, "calls go to other exposers, if there are any")
			p.Client = c.from
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b admin.Problem) int { return strings.Compare(a.Name, b.Name) })
	m.mu.Lock()
	defer m.mu.Unlock()
	var down []admin.Problem
	for _, p := range m.configured {
		if reason := p.failure.Load(); reason != nil {
			down = append(down, admin.Problem{
				Severity: admin.SeverityError,
				Type:     admin.TypePeer,
				Name:     p.name,
				State:    "unreachable",
				Reason:   "no connection",
				Error:    *reason,
			})
		}
	}
	return append(down, all...)
}
