package cluster

import (
	"github.com/fxamacker/cbor/v2"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/move/survey"
)

const topicClients = "clients"

// clientsQuestion asks the other members to list the clients of a hop, and optionally to close
// some.
type clientsQuestion struct {
	Asker   string         `cbor:"1,keyasint"` // the asker's Member.instance
	Hop     string         `cbor:"2,keyasint"`
	Closing survey.Closing `cbor:"3,keyasint,omitempty"`
}

type clientsAnswer struct {
	NodeID  string         `cbor:"1,keyasint"`
	Clients survey.Clients `cbor:"2,keyasint"`
}

// answerClients serves members of 0.10.0, which ask on a topic of their own.
func (m *Member) answerClients(data []byte) []byte {
	var q clientsQuestion
	if cbor.Unmarshal(data, &q) != nil || q.Asker == m.instance {
		return nil
	}
	return marshal(clientsAnswer{m.self.NodeID, m.localClients(q)})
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
