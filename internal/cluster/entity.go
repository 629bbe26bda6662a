package cluster

import (
	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/admin"
)

// memberEntity is the entity type member of the management endpoint.
type memberEntity struct{ member *Member }

func (memberEntity) Type() string { return "member" }

func (memberEntity) Attributes() []string {
	return []string{"state", "revision", "checksum", "reason", "warning", "advertise", "nodeId", "self", "applied", "lag", "replicas",
		"logSurvives", "chunksSurvive", "connected", "disconnected", "findings"}
}

func (memberEntity) Operations() []string { return []string{"RESEED", "JOIN", "REMOVE"} }

func (e memberEntity) List() (list []admin.Entity) {
	for _, r := range e.member.Reports() {
		member := admin.Entity{
			"name": r.Name, "identity": "member/" + r.NodeID, "state": string(r.State), "revision": r.Revision, "checksum": r.Checksum,
			"reason": r.Reason, "warning": r.Warning, "advertise": r.Advertise, "nodeId": r.NodeID, "self": r.Instance == e.member.instance,
			"applied": r.Applied, "lag": r.Lag, "replicas": uint64(max(r.Replicas, 0)), "findings": admin.FindingsAttribute(r.findings()...),
		}
		if r.HasSurvival {
			member["logSurvives"] = uint64(max(r.LogSurvives, 0))
			member["chunksSurvive"] = uint64(max(r.ChunksSurvive, 0))
		}
		if r.Routing != nil {
			member["connected"] = r.Routing.members(true)
			member["disconnected"] = r.Routing.members(false)
		}
		list = append(list, member)
	}
	return list
}

func (e memberEntity) Operate(caller admin.Caller, operation string, arguments admin.Arguments) (map[string]any, error) {
	if err := caller.May(access.RoleAdmin, operation); err != nil {
		return nil, err
	}
	force, err := arguments.Flag("force")
	if err != nil {
		return nil, err
	}
	name := e.member.self.Name
	warning := ""
	switch operation {
	case "RESEED":
		err = e.member.Reseed(caller, force)
	case "JOIN":
		err = e.member.Join(force)
	default:
		if name, err = arguments.Text("member"); err == nil {
			warning, err = e.member.Remove(name)
		}
	}
	return map[string]any{
		"cluster":  e.member.options.Cluster,
		"member":   name,
		"warning":  warning,
		"revision": e.member.shared.Revision(),
	}, err
}
