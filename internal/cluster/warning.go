package cluster

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/problem"
)

// warningKind is the subject of a warning. A member has at most one warning of each kind.
type warningKind int

const (
	warningSync     warningKind = iota // the server cannot sync
	warningStore                       // the embedded server stores nothing
	warningRefusal                     // NATS has refused the last write
	warningReplicas                    // add a nats.Part to get the kind

	warningKinds = warningReplicas + 2
)

// Warning is a problem of a member that does not stop edits. Members exchange it, so its fields keep
// their names.
type Warning struct {
	problem.Finding
	LinkTo string // the other member, if an adapter's link to it is missing
}

// wordWarnings returns the text for Status.Warning.
func wordWarnings(all []Warning) string {
	var texts []string
	for _, w := range all {
		texts = append(texts, w.String())
	}
	return strings.Join(texts, "; ")
}

// ownWarnings returns the warnings that setWarning has set. The caller holds mu.
func (m *Member) ownWarnings() (all []Warning) {
	for _, f := range m.warnings {
		if f != (problem.Finding{}) {
			all = append(all, Warning{Finding: f})
		}
	}
	return all
}

// setWarning replaces the warning of a kind, and logs it if it is new. A zero finding ends the warning.
func (m *Member) setWarning(kind warningKind, f problem.Finding) {
	m.mu.Lock()
	isNew := m.warnings[kind] != f
	isRepeat := kind >= warningReplicas && m.warnings[kind].Reason != ""
	m.warnings[kind] = f
	m.status.Warning = wordWarnings(m.ownWarnings())
	m.mu.Unlock()
	text := f.String()
	if !isNew || text == "" || m.ctx.Err() != nil {
		return
	}
	if isRepeat || (kind >= warningReplicas && m.lacksShutDownMember()) {
		m.options.Log.Debug("cluster: " + text)
	} else {
		m.options.Log.Warn("cluster: " + text)
	}
}

// lacksShutDownMember reports whether a member is away after announcing its shutdown, which is logged already.
func (m *Member) lacksShutDownMember() bool {
	isShutDown := func(c Connection) bool { return c.IsShutDown }
	return m.options.Routing != nil && slices.ContainsFunc(m.options.Routing().Connections, isShutDown)
}
