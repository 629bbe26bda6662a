package cluster

import (
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

const topicClients = "clients"

// clientsQuestion asks the other members to list the clients of a hop, and optionally to close
// some.
type clientsQuestion struct {
	Hop     string
	Closing survey.Closing
}

func (m *Member) localClients(q clientsQuestion) survey.Clients {
	return admin.NodeOf(m.core).ClientsAt(q.Hop, q.Closing)
}

// Clients implements admin.ClientsLog.
func (m *Member) Clients(hop string, closing survey.Closing) (all survey.Clients) {
	for _, x := range admin.AskMembers[clientsQuestion, survey.Clients](m.core, topicClients, clientsQuestion{Hop: hop, Closing: closing}) {
		all.Add(x.Answer)
		if x.Absence != "" {
			all.Silent = append(all.Silent, x.Member)
		}
	}
	return all
}
