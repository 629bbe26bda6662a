package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/cluster/nats"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// Routing is a router's report about its connections and settings for routing. It is not stored in
// the log.
type Routing struct {
	Connections []Connection `cbor:"1,keyasint"` // one entry for each other member

	// Settings has a digest of each configuration key that should be the same at all members.
	Settings map[string][]byte `cbor:"2,keyasint"`

	// the relay domains that have connections here
	RelayDomains []string `cbor:"3,keyasint,omitempty"`

	IsStopping bool `cbor:"4,keyasint,omitempty"` // its shutdown has begun

	MissingLinks []MissingLink `cbor:"-"` // reported as warnings

	// Standbys has the warnings about clients that stay at a standby. Other members' clients miss them.
	Standbys []string `cbor:"-"`
}

// MissingLink is a required link between the adapters of two connected members that is down.
type MissingLink struct{ Member, Protocol, Reason string }

// Connection is the AMQP connection that a router keeps to another member.
type Connection struct {
	Member    string `cbor:"1,keyasint"`
	Connected bool   `cbor:"2,keyasint"`
	Reason    string `cbor:"3,keyasint,omitempty"` // why it is not connected

	IsShutDown bool `cbor:"4,keyasint,omitempty"` // it has announced its shutdown
}

// members returns the names of the connected members, or of the disconnected members if connected
// is false.
func (x *Routing) members(connected bool) []any {
	names := []any{}
	for _, c := range x.Connections {
		if c.Connected == connected {
			names = append(names, c.Member)
		}
	}
	return names
}

// sawShutdown reports whether a member has announced its shutdown, and has not returned. x may be nil.
func (x *Routing) sawShutdown(member string) bool {
	return x != nil && slices.ContainsFunc(x.Connections, func(c Connection) bool { return c.Member == member && c.IsShutDown })
}

// reportRouting adds the router's Routing to its report, with the warnings that follow from it.
func (m *Member) reportRouting(r *Report) {
	if m.options.Routing == nil {
		return
	}
	r.Routing = new(m.options.Routing())
	for _, warning := range slices.Backward(r.Routing.Standbys) {
		r.warn(problem.Finding{Reason: strings.ToValidUTF8(warning, "?")})
	}
	for _, l := range slices.Backward(r.Routing.MissingLinks) {
		missing := problem.Finding{
			Reason: fmt.Sprintf("its %s link to %s is missing, so their clients of that protocol do not reach each other", l.Protocol, l.Member),
			Error:  fmt.Sprintf("%.300s", strings.ToValidUTF8(l.Reason, "?")),
		}
		r.setWarnings(slices.Insert(r.Warnings, 0, Warning{missing, l.Member}))
	}
	for i := range slices.Backward(r.Routing.Connections) {
		c := &r.Routing.Connections[i]
		if c.Connected {
			continue
		}
		// The reason may quote the other end, and CBOR refuses a text that is not UTF-8.
		c.Reason = fmt.Sprintf("%.300s", strings.ToValidUTF8(c.Reason, "?"))
		r.warn(problem.Finding{Reason: "it has no AMQP connection to " + c.Member + ", so it cannot reach the receivers there", Error: c.Reason})
	}
}

// explainStopping says once that a member is shutting down. Its adapters stop first, so each member would
// otherwise warn of a missing link.
func explainStopping(reports []Report) {
	for i, stopping := range reports {
		if stopping.Routing == nil || !stopping.Routing.IsStopping {
			continue
		}
		for j, r := range reports {
			reports[j].setWarnings(slices.DeleteFunc(r.Warnings, func(w Warning) bool { return w.LinkTo == stopping.Name }))
		}
		reports[i].setWarnings(nil)
		reports[i].setState(StateStopping, problem.Finding{Reason: "it is shutting down"})
	}
}

// SettingFanOut is a key of Routing.Settings. A router that does not report it is lenient.
const SettingFanOut = "fanOut"

// comparedSettings returns the settings that the router has reported, and those that it implies.
func (r *Routing) comparedSettings() map[string][]byte {
	all := map[string][]byte{SettingFanOut: nil}
	maps.Copy(all, r.Settings)
	return all
}

// warnOfSettings warns at each router that has a setting which most of the others do not share. A
// router that does not report a setting is not compared.
func warnOfSettings(reports []Report) {
	for i := range reports {
		r := &reports[i]
		if r.Routing == nil {
			continue
		}
		settings := r.Routing.comparedSettings()
		for _, key := range slices.Backward(slices.Sorted(maps.Keys(settings))) {
			if same, others := compareSetting(reports, key, settings[key]); same <= len(others) {
				r.warn(problem.Finding{
					Reason: fmt.Sprintf("its key %s differs from that of %s", key, strings.Join(others, ", ")),
					Advice: "give all members the same, and reload them",
				})
			}
		}
	}
}

// warnOfRelayDomains warns of a relay domain that has connections at several routers, because its
// servers and clients may not reach each other. The warning goes to the first of those routers.
func warnOfRelayDomains(reports []Report) {
	at := map[string][]string{}
	for _, r := range reports {
		if r.Routing == nil {
			continue
		}
		for _, domain := range r.Routing.RelayDomains {
			at[domain] = append(at[domain], r.Name)
		}
	}
	for _, domain := range slices.Backward(slices.Sorted(maps.Keys(at))) {
		if names := slices.Sorted(slices.Values(at[domain])); len(names) > 1 {
			first := slices.IndexFunc(reports, func(r Report) bool { return r.Name == names[0] })
			reports[first].warn(problem.Finding{
				Reason: fmt.Sprintf("the relay domain %s has connections at %s, which do not reach each other", domain, strings.Join(names, ", ")),
				Advice: "have the balancer choose by the path",
			})
		}
	}
}

// compareSetting returns how many routers have the value, and the names of the routers with a
// different value.
func compareSetting(reports []Report, key string, value []byte) (same int, others []string) {
	for _, r := range reports {
		if r.Routing == nil {
			continue
		}
		switch theirs, reported := r.Routing.comparedSettings()[key]; {
		case !reported:
		case slices.Equal(theirs, value):
			same++
		default:
			others = append(others, r.Name)
		}
	}
	slices.Sort(others)
	return same, others
}

// Redundancy is the state of the replicas of the log, or of the chunk store.
type Redundancy struct {
	Survives int  // how many more NATS servers can fail
	Degraded bool // the status warns that replicas are missing
}

// Redundancy returns the member's view of the replicas.
func (m *Member) Redundancy() (log, chunks Redundancy) {
	m.mu.Lock()
	defer m.mu.Unlock()
	isDegraded := func(p nats.Part) bool { return m.warnings[warningReplicas+warningKind(p)].Reason != "" }
	return Redundancy{m.status.LogSurvives, isDegraded(nats.Entries)}, Redundancy{m.status.ChunksSurvive, isDegraded(nats.Chunks)}
}
