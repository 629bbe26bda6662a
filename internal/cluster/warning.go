package cluster

import (
	"slices"
	"strings"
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

// setWarning replaces a part of Status.Warning, and logs it if it is new. An empty text ends the warning.
func (m *Member) setWarning(kind warningKind, text string) {
	m.mu.Lock()
	isNew := m.warnings[kind] != text
	if isNew {
		m.warnings[kind] = text
		m.status.Warning = strings.Join(slices.DeleteFunc(slices.Clone(m.warnings[:]), func(w string) bool { return w == "" }), "; ")
	}
	m.mu.Unlock()
	if isNew && text != "" && m.ctx.Err() == nil {
		m.options.Log.Warn("cluster: " + text)
	}
}
