package cluster

import (
	"cmp"
	"fmt"
	"time"

	"github.com/fingerpost/fingerpost/internal/problem"
)

// watchServer keeps JetStream running in a member's embedded server. It stops JetStream if another
// member's server has the same name, because NATS would count both as one voter.
func (m *Member) watchServer() {
	var restarted time.Time
	var notRestarted error
	m.everySecond(func() {
		err := m.checkNamesake()
		fault := m.conn.JetStreamFault()
		state := m.Status().State
		if stateOf(err) == StateRefused && fault == nil {
			m.options.Log.Warn("cluster: another NATS server has this one's name: stopping JetStream here", "server", m.self.Server)
			m.conn.StopJetStream()
		}
		if fault == nil || err != nil || state == StateRemoved || state == StateRefused {
			m.setWarning(warningStore, problem.Finding{})
			return
		}
		if time.Since(restarted) >= repairInterval {
			if restarted, notRestarted = time.Now(), m.conn.RestartServer(); notRestarted == nil {
				m.options.Log.Info("cluster: embedded NATS server restarted", "cause", fault)
				return
			}
		}
		m.setWarning(warningStore, problem.Finding{
			Reason: "its NATS server stores nothing, and restarts when its disk takes writes",
			Error:  fmt.Sprint(cmp.Or(notRestarted, fault)),
		})
	})
}

// checkNamesake refuses this router if another NATS server has the same name as its own. Surveys
// and the log may not reach the router in that case, because two such servers have no route to each
// other. Of the two routers, the one that has already followed the log as a member stays.
func (m *Member) checkNamesake() error {
	m.mu.Lock()
	isEstablished := m.hasBeenOK && m.roster.has(m.self)
	m.mu.Unlock()
	if isEstablished {
		return nil
	}
	ctx, cancel := m.requestContext()
	defer cancel()
	if hasNamesake, err := m.conn.HasNamesake(ctx); !hasNamesake {
		return err
	}
	return &stateError{
		state:  StateRefused,
		reason: fmt.Sprintf("a router whose NATS server has the same name, %s, is running", m.self.Server),
		advice: adviceForNamesake,
	}
}
