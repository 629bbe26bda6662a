package cluster

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/admin"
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
	isRepeat := kind >= warningReplicas && m.warnings[kind] != ""
	if isNew {
		m.warnings[kind] = text
		m.status.Warning = strings.Join(slices.DeleteFunc(slices.Clone(m.warnings[:]), func(w string) bool { return w == "" }), "; ")
	}
	m.mu.Unlock()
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
	isShutDown := func(c Connection) bool { return c.Reason == admin.ReasonShutDown }
	return m.options.Routing != nil && slices.ContainsFunc(m.options.Routing().Connections, isShutDown)
}
