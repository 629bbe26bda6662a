package web

import (
	"maps"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/fingerpost/fingerpost/internal/adapter/events"
	"github.com/fingerpost/fingerpost/internal/adapter/memberlinks"
	"github.com/fingerpost/fingerpost/internal/adapter/relay"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/memory"
	"github.com/fingerpost/fingerpost/internal/base/version"
	"github.com/fingerpost/fingerpost/internal/cluster"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/diagnosis"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// Metrics holds the sources of the data that /metrics serves. Nil sources are left out. The cost of
// a scrape does not depend on the number of routes.
type Metrics struct {
	Version string
	Table   *routetable.Table
	// Counters returns the node's counters, keyed by camel-case name.
	Counters func() map[string]uint64
	Files    func() []File
	Node     func() dataplane.Stats
	Sources  func() []dataplane.SourceState
	Relay    func() relay.Stats
	Events   func() events.Stats
	Memory   *memory.Budget
	Cluster  func() Cluster

	Certificates func() []Certificate
	Problems     func() (map[diagnosis.Kind]int, map[diagnosis.Peer]time.Duration)

	Routes admin.RouteObserver

	sourceSeries *sourceSeries // set by handler

	Passed           func() admin.PassedCounts
	PassedByAddress  func() map[survey.Flow]uint64
	SplitAddresses   func() int
	WaitingAddresses func() int
}

// Certificate is a certificate that the router serves or presents, with its chain.
type Certificate struct {
	Key     string // the configuration key that names the certificate
	File    string
	Begins  time.Time
	Expires time.Time
}

// Cluster is a member's view of its cluster.
type Cluster struct {
	cluster.Status
	Log, Chunks cluster.Redundancy
	Others      []dataplane.MemberState
	Links       []memberlinks.State
}

// File is a table file.
type File struct {
	Name    string
	Good    bool   // the file's current content is in effect
	Refused uint64 // how many versions of the file were refused
	Drifted int    // how many of its routes edits have removed or changed
	Rows    int    // the number of routes at the last load
	// Loaded is the time of the last load, or zero if that was before this process started.
	Loaded time.Time
}

// maxScrapes is how many scrapes are served at once. Further scrapes get status 503.
const maxScrapes = 4

func (m Metrics) handler() http.Handler {
	m.sourceSeries = &sourceSeries{}
	r := prometheus.NewRegistry()
	r.MustRegister(m, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes})
}

// Describe sends no descriptors, because the node's set of counters is not known in advance.
func (m Metrics) Describe(chan<- *prometheus.Desc) {}

// Collect sends the current value of every metric.
func (m Metrics) Collect(ch chan<- prometheus.Metric) {
	put := func(d metric, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d.desc(), d.kind, v, labels...)
	}
	put(buildInfo, 1, m.Version, version.Current().Revision, runtime.Version())
	if m.Table != nil {
		s := m.Table.Snapshot()
		put(tableRows, float64(s.Len()))
		put(tableRevision, float64(s.Revision()))
		put(tableGeneration, float64(s.Generation()))
		drains := slices.Sorted(slices.Values(pick.ListDrains(s)))
		for _, hop := range drains[:min(len(drains), maxWarningSeries)] {
			put(hopDrained, 1, strings.ToValidUTF8(hop, "?"))
		}
	}
	if m.Files != nil {
		for _, f := range m.Files() {
			good := 0.0
			if f.Good {
				good = 1
			}
			put(fileOK, good, f.Name)
			put(fileErrors, float64(f.Refused), f.Name)
			put(fileRows, float64(f.Rows), f.Name)
			put(fileDrifted, float64(f.Drifted), f.Name)
			if !f.Loaded.IsZero() {
				put(fileLoaded, float64(f.Loaded.UnixMilli())/1000, f.Name)
			}
		}
	}
	if m.Node != nil {
		s := m.Node()
		collectNode(s, put)
		for _, h := range s.Hops {
			if t := h.SettleTime; t != nil {
				ch <- prometheus.MustNewConstHistogram(hopSettle.desc(), t.Count, t.Sum, t.Buckets, h.Hop)
			}
		}
	}
	if m.Passed != nil {
		collectPassed(m.Passed(), put)
	}
	if m.PassedByAddress != nil {
		for flow, n := range m.PassedByAddress() {
			direction := "to_client"
			if flow.IsToBroker {
				direction = "to_broker"
			}
			put(passedAddressMessages, float64(n), flow.Address, flow.Hop, direction)
		}
	}
	if m.Problems != nil {
		counts, silent := m.Problems()
		for peer, since := range silent {
			put(peerSilent, since.Seconds(), peer.Type, peer.Name)
		}
		for kind, n := range counts {
			put(currentProblems, float64(n), kind.Type, kind.Severity)
		}
	}
	if m.Routes != nil {
		collectRouteWarnings(put, m.Routes)
		collectRouteTotals(put, m.Routes)
	}
	if m.SplitAddresses != nil {
		put(passedSplitAddresses, float64(m.SplitAddresses()))
	}
	if m.WaitingAddresses != nil {
		put(passedWaitingAddresses, float64(m.WaitingAddresses()))
	}
	if m.Sources != nil {
		m.sourceSeries.collect(m.Sources, put)
	}
	if m.Relay != nil {
		collectRelay(m.Relay(), put)
	}
	if m.Events != nil {
		collectEvents(m.Events(), put)
	}
	if m.Cluster != nil {
		collectCluster(m.Cluster(), put)
	}
	if m.Certificates != nil {
		for _, c := range m.Certificates() {
			put(certificateExpiry, float64(c.Expires.Unix()), c.Key, strings.ToValidUTF8(c.File, "?"))
		}
	}
	if m.Memory != nil {
		put(memoryLimit, float64(m.Memory.Limit()))
		for protocol, used := range m.Memory.ByProtocol() {
			put(memoryUsed, float64(used), protocol)
		}
	}
	if m.Counters != nil {
		counters := m.Counters()
		for _, name := range slices.Sorted(maps.Keys(counters)) {
			d, label := counterMetric(name)
			put(d, float64(counters[name]), label...)
		}
	}
}

// maxWarningSeries bounds the series of a metric that only unwell routes or hops have.
const maxWarningSeries = 100

// collectRoutes emits a series for the route of each problem.
func collectRoutes(put func(d metric, v float64, labels ...string), d metric, problems []problem.Problem) {
	seen := map[[2]string]bool{} // Routes that differ only in their login have one name.
	for _, p := range problems {
		if p.Type == problem.TypeReceiver { // It stands for all receivers of a name, so it has no address.
			p.Pattern = p.Name
		}
		labels := [2]string{strings.ToValidUTF8(p.Pattern, "?"), strings.ToValidUTF8(p.Address, "?")}
		if !seen[labels] && len(seen) < maxWarningSeries {
			seen[labels] = true
			put(d, 1, labels[:]...)
		}
	}
}

func collectRouteWarnings(put func(d metric, v float64, labels ...string), routes admin.RouteObserver) {
	collectRoutes(put, routeOutlier, routes.Outliers())
	// A failing tap is only a warning. A reply address must not appear on a page that needs no login.
	isLeftOut := func(p problem.Problem) bool {
		return p.Severity != problem.SeverityError || strings.HasPrefix(p.Pattern, "$")
	}
	collectRoutes(put, routeFailing, append(slices.DeleteFunc(routes.FailingRoutes(), isLeftOut), routes.DegradedRoutes()...))
	collectRoutes(put, routeDown, routes.DownRoutes())
	standbys := routes.DownStandbys()
	for _, p := range standbys[:min(len(standbys), maxWarningSeries)] {
		put(standbyDown, 1, p.Name)
	}
}

// collectRouteTotals emits the copies that routes have caused, and those that receivers have failed.
func collectRouteTotals(put func(d metric, v float64, labels ...string), routes admin.RouteObserver) {
	sums := map[[3]string]uint64{} // by labels
	for _, r := range routes.CausedSeries() {
		// Accepted alone can fall for a moment, which Prometheus would take for a restart.
		for fate, n := range map[string]uint64{"made": r.Made, "accepted": r.Accepted + r.PreSettled, "failed": r.Failed, "released": r.Released} {
			sums[[3]string{r.Pattern, r.Address, fate}] += n
		}
	}
	for labels, n := range sums {
		put(routeCaused, float64(n), labels[:]...)
	}
	for address, outcomes := range routes.ReceiverFailures() {
		put(receiverFailed, float64(outcomes.Rejected), address, "rejected")
		put(receiverFailed, float64(outcomes.Released), address, "released")
		put(receiverFailed, float64(outcomes.Modified), address, "modified")
	}
}

// collectNode emits the series by class, route and hop. Their number is bounded, because routes and
// hops without a series of their own are counted under "other".
func collectNode(s dataplane.Stats, put func(d metric, v float64, labels ...string)) {
	for class, n := range s.Connections {
		put(connectionsBy, float64(n), class)
	}
	for class, n := range s.Links {
		put(linksBy, float64(n), class)
	}
	for state, n := range s.PassedLinks {
		put(passedLinks, float64(n), state)
	}
	for class, n := range s.Received {
		put(receivedBy, float64(n), class)
	}
	for class, n := range s.Copies {
		put(copiesBy, float64(n), class)
	}
	for _, r := range s.Routes {
		put(routeMessages, float64(r.Matched), r.Pattern, r.Address)
		put(routeSkipped, float64(r.Skipped), r.Pattern, r.Address)
		for outcome, n := range byOutcome(r.Outcomes) {
			put(routeOutcomes, float64(n), r.Pattern, r.Address, outcome)
		}
		for _, c := range []struct {
			what  string
			count uint64
		}{{"copied", r.Copied}, {"delivered", r.Delivered}, {"released", r.Released}, {"dropped", r.Dropped}} {
			put(routeCopies, float64(c.count), r.Pattern, r.Address, c.what)
		}
	}
	for _, h := range s.Hops {
		put(hopConnections, float64(h.Connected), h.Hop)
		put(hopWaiting, float64(h.Waiting), h.Hop)
		put(hopCopies, float64(h.Copies), h.Hop)
		for outcome, n := range byOutcome(h.Outcomes) {
			put(hopOutcomes, float64(n), h.Hop, outcome)
		}
	}
}

// collectPassed emits the series of passed links.
func collectPassed(c admin.PassedCounts, put func(d metric, v float64, labels ...string)) {
	put(standbysInUse, float64(c.StandbysInUse))
	put(passedStuckLinks, float64(c.StuckLinks))
	put(passedSplitExchanges, float64(c.SplitExchanges))
	put(passedSplitTransactions, float64(c.SplitTransactions))
	for _, a := range c.Addresses {
		role := "standby"
		if a.IsExpected {
			role = "active"
		}
		put(hopAddressUp, oneIf(!a.IsDown), a.Hop, a.Address, role)
		put(hopAddressConnections, float64(a.Connections), a.Hop, a.Address)
	}
	for _, h := range c.Hops {
		put(passedUnreachable, oneIf(h.IsUnreachable), h.Hop)
		for reason, n := range h.Refusals {
			put(passedRefusals, float64(n), h.Hop, reason)
		}
		for direction, m := range map[string]admin.PassedMessages{"to_broker": h.ToBroker, "to_client": h.ToClient} {
			put(passedMessages, float64(m.Count), h.Hop, direction)
			put(passedOutcomes, float64(m.NoOutcome), h.Hop, direction, "none")
			for outcome, n := range byOutcome(m.Outcomes) {
				put(passedOutcomes, float64(n), h.Hop, direction, outcome)
			}
		}
	}
}

func byOutcome(o admin.Outcomes) map[string]uint64 {
	return map[string]uint64{"accepted": o.Accepted, "rejected": o.Rejected, "released": o.Released, "modified": o.Modified}
}

// oneIf returns the value of a gauge that shows a condition.
func oneIf(holds bool) float64 {
	if holds {
		return 1
	}
	return 0
}

// collectCluster emits the series of a cluster member.
func collectCluster(s Cluster, put func(d metric, v float64, labels ...string)) {
	put(clusterQuorum, oneIf(s.Quorum))
	put(clusterLag, float64(s.Lag))
	put(clusterApplied, float64(s.Applied))
	put(clusterMembers, float64(s.Members))
	put(clusterReplicas, float64(s.Replicas))
	put(clusterFailedEdits, float64(s.Refused), "refused")
	put(clusterFailedEdits, float64(s.Unknown), "unknown")
	for _, state := range cluster.States() {
		put(clusterState, oneIf(s.State == state), string(state))
	}
	for store, r := range map[string]cluster.Redundancy{"log": s.Log, "chunks": s.Chunks} {
		put(clusterSurvives, float64(r.Survives), store)
		put(clusterDegraded, oneIf(r.Degraded), store)
	}
	for _, other := range s.Others {
		put(clusterConnected, oneIf(other.Connected), other.Name)
	}
	for _, link := range s.Links {
		put(clusterLinked, oneIf(link.Problem == nil), link.Member, link.Protocol)
	}
}

// collectEvents emits the series of the event router.
func collectEvents(s events.Stats, put func(d metric, v float64, labels ...string)) {
	put(eventConnections, float64(s.Components), "component")
	put(eventConnections, float64(s.Links), "router")
	put(eventConnects, float64(s.Connects))
	put(eventSlow, float64(s.Slow))
	put(eventWaiting, float64(s.Waiting))
	put(eventsIn, float64(s.Events))
	put(eventsNowhere, float64(s.Unrouted))
	put(eventCopies, float64(s.Copies))
	put(eventSlowed, float64(s.Slowed))
	put(eventDisconnects, float64(s.Disconnects))
	put(eventsKept, float64(s.Kept))
	put(eventBytes, float64(s.KeptBytes))
	put(eventsForgotten, float64(s.Evicted), "window")
	put(eventsForgotten, float64(s.Dropped), "memory")
	put(eventGaps, float64(s.Gaps))
}

// collectRelay emits the series of the relay.
func collectRelay(s relay.Stats, put func(d metric, v float64, labels ...string)) {
	put(relayConnections, float64(s.Connections))
	put(relayTopics, float64(s.Topics))
	put(relayPending, float64(s.Pending))
	put(relayConnects, float64(s.Connects))
	put(relayRefused, float64(s.Refused))
	put(relayFaults, float64(s.Faults))
	put(relayBad, float64(s.BadMessages))
	for _, o := range s.Ops {
		put(relayOps, float64(o.Count), o.Op, o.Result)
	}
}

// metric describes one metric family of /metrics.
type metric struct {
	name, help string
	kind       prometheus.ValueType
	labels     []string
}

// histogramValue marks a metric as a histogram, for which the library has no ValueType.
const histogramValue = prometheus.UntypedValue

func (d metric) desc() *prometheus.Desc {
	return prometheus.NewDesc("fingerpost_"+d.name, d.help, d.labels, nil)
}

var (
	clusterQuorum      = metric{"cluster_quorum", "1 if this router reaches a majority of the NATS servers that hold the log, else 0.", prometheus.GaugeValue, nil}
	clusterLag         = metric{"cluster_lag_entries", "Entries that this router knows to be in the log and has not applied.", prometheus.GaugeValue, nil}
	clusterApplied     = metric{"cluster_applied_entry", "Sequence number of the last entry of the log that this router has applied.", prometheus.GaugeValue, nil}
	clusterMembers     = metric{"cluster_members", "Members of the cluster, running or not.", prometheus.GaugeValue, nil}
	clusterReplicas    = metric{"cluster_log_replicas", "NATS servers that are reachable and have the whole log.", prometheus.GaugeValue, nil}
	clusterSurvives    = metric{"cluster_survivable_failures", "How many more NATS servers can fail before the `log`, or the store of `chunks` for large edits, has no majority.", prometheus.GaugeValue, []string{"store"}}
	clusterDegraded    = metric{"cluster_store_degraded", "1 while the status warns that the `log` or the `chunks` lack replicas, else 0.", prometheus.GaugeValue, []string{"store"}}
	clusterLinked      = metric{"cluster_member_linked", "1 if this router has its link for a protocol (`mesh` or `events`) to that connected member, else 0.", prometheus.GaugeValue, []string{"member", "protocol"}}
	clusterConnected   = metric{"cluster_member_connected", "1 if this router has an AMQP connection to that member, and so reaches its receivers, else 0.", prometheus.GaugeValue, []string{"member"}}
	clusterState       = metric{"cluster_state", "1 for the state that this router is in, else 0. It takes edits only in `ok`.", prometheus.GaugeValue, []string{"state"}}
	clusterFailedEdits = metric{"cluster_edits_failed_total", "Edits that the state of the cluster made `refused`, or `unknown` in their outcome.", prometheus.CounterValue, []string{"outcome"}}
)

var (
	passedMessages          = metric{"passed_messages_total", "Messages of passed links, by direction: to_broker, to_client. The other message counters leave them out, except those of routes and fingerpost_hop_outcomes_total.", prometheus.CounterValue, []string{"hop", "direction"}}
	passedAddressMessages   = metric{"passed_address_messages_total", "Messages of passed links by address, as this router surveys them. Up to 100 addresses with a message in the last hour get their own series; the rest share the empty address. Temporary ones share (temporary at HOP).", prometheus.CounterValue, []string{"address", "hop", "direction"}}
	passedOutcomes          = metric{"passed_outcomes_total", "Those messages by outcome: accepted (pre-settled too), rejected, released, modified, none (the link ended first).", prometheus.CounterValue, []string{"hop", "direction", "outcome"}}
	passedRefusals          = metric{"passed_refusals_total", "Connections and links that clients did not get, by reason: the broker was unreachable, or refused the login, connection or link.", prometheus.CounterValue, []string{"hop", "reason"}}
	passedUnreachable       = metric{"passed_hop_unreachable", "1 while clients wait for the broker or are turned away, until it answers or 5 minutes after the last, else 0.", prometheus.GaugeValue, []string{"hop"}}
	hopAddressUp            = metric{"hop_address_up", "0 while an address of a hop with failover is down, silent or failing, else 1. The role is active for the first address, and for all of a spread hop; otherwise it is standby.", prometheus.GaugeValue, []string{"hop", "address", "role"}}
	hopAddressConnections   = metric{"hop_address_connections", "Open connections to an address of a hop with failover, also those of other protocols.", prometheus.GaugeValue, []string{"hop", "address"}}
	passedStuckLinks        = metric{"passed_stuck_links", "Links that have been moving for 30 s.", prometheus.GaugeValue, nil}
	passedSplitTransactions = metric{"passed_split_transactions_total", "Transactions rolled back because they spanned two brokers.", prometheus.CounterValue, nil}
	passedWaitingAddresses  = metric{"passed_waiting_addresses", "Addresses, in the whole cluster, whose move has begun and has waited 30 s for routectl.", prometheus.GaugeValue, nil}
	standbysInUse           = metric{"standbys_in_use", "Failover addresses and standby hops that have clients although a preferred broker answers.", prometheus.GaugeValue, nil}
	passedSplitExchanges    = metric{"passed_split_exchanges", "Exchanges that are led away from a home at which clients of this router declare bindings.", prometheus.GaugeValue, nil}
	passedSplitAddresses    = metric{"passed_split_addresses", "Addresses, in the whole cluster, whose senders have sent to one broker for 5 minutes while all their receivers are at another.", prometheus.GaugeValue, nil}
)

var (
	buildInfo       = metric{"build_info", "The running build; always 1.", prometheus.GaugeValue, []string{"version", "revision", "goversion"}}
	currentProblems = metric{"problems", "Problems that routectl status lists, at most 20 of a type, by severity: error, warning. Those of a cluster's members can be some seconds old.", prometheus.GaugeValue, []string{"type", "severity"}}
	peerSilent      = metric{"peer_silent_seconds", "How long a peer has been silent while its connection is open. Only the silent peers that routectl status lists have a series.", prometheus.GaugeValue, []string{"type", "peer"}}
	tableRows       = metric{"table_rows", "Routes in the table, configured and learned.", prometheus.GaugeValue, nil}
	tableRevision   = metric{"table_revision", "Revision of the table, which counts the changes of configured routes.", prometheus.GaugeValue, nil}
	tableGeneration = metric{"table_generation", "Generation of the table, which counts all changes.", prometheus.GaugeValue, nil}
	fileOK          = metric{"table_file_ok", "1 if the content of the table file is loaded, 0 if it was refused or the file is missing.", prometheus.GaugeValue, []string{"file"}}
	fileErrors      = metric{"table_file_errors_total", "Versions of the table file that were refused.", prometheus.CounterValue, []string{"file"}}
	fileRows        = metric{"table_file_rows", "Routes in the table file when it was last loaded.", prometheus.GaugeValue, []string{"file"}}
	fileDrifted     = metric{"table_file_drifted_routes", "Routes of the table file that edits have removed or changed since it was loaded.", prometheus.GaugeValue, []string{"file"}}
	fileLoaded      = metric{"table_file_loaded_timestamp_seconds", "When the table file was last loaded.", prometheus.GaugeValue, []string{"file"}}

	certificateExpiry = metric{"certificate_expiry_seconds", "When a certificate that the router serves or presents expires, as Unix time; of a chain, the earliest. The key is its place in the configuration.", prometheus.GaugeValue, []string{"key", "file"}}

	memoryLimit = metric{"memory_limit_bytes", "The memory limit for messages: limits.memory.", prometheus.GaugeValue, nil}
	memoryUsed  = metric{"memory_used_bytes", "Memory that messages occupy, by protocol: amqp, events, relay, mesh, components.", prometheus.GaugeValue, []string{"protocol"}}

	connectionsBy  = metric{"open_connections", "Open connections, by class: client, websocket, router (another Fingerpost router connected to this one), hop (this router connected), other-protocol (relayed to a home).", prometheus.GaugeValue, []string{"class"}}
	linksBy        = metric{"open_links", "Attached links of clients, by class: sender, anonymous, management, receiver.", prometheus.GaugeValue, []string{"class"}}
	passedLinks    = metric{"passed_links", "Links of clients that link routes pass to a broker, by state: attaching, attached, moving. They are not in fingerpost_open_links.", prometheus.GaugeValue, []string{"state"}}
	receivedBy     = metric{"link_messages_received_total", "Messages received, by class of link.", prometheus.CounterValue, []string{"class"}}
	copiesBy       = metric{"link_copies_total", "Copies handed to a link, by class: receiver, hop.", prometheus.CounterValue, []string{"class"}}
	routeMessages  = metric{"route_messages_total", "Messages that matched the route, even if its group picked another one; fingerpost_route_caused_total has what it carried. Up to 100 configured routes of the table get their own series; the rest, and all receivers, share the series other.", prometheus.CounterValue, []string{"pattern", "address"}}
	routeCaused    = metric{"route_caused_total", "Copies that a configured route has caused, also behind a name that it leads to, by fate: made (all), accepted (pre-settled ones too), failed (rejected or modified), released. A copy counts for each such route on its way, at one member of a cluster. The first 100 configured routes in use have a series.", prometheus.CounterValue, []string{"pattern", "address", "fate"}}
	receiverFailed = metric{"receiver_failures_total", "Copies that this router's receivers of an address did not accept, by outcome: rejected, released, modified. Taps and reply addresses are left out. Up to 100 addresses get a series with their first failure; the rest share the series other. When all are taken, those without a failure for an hour are freed.", prometheus.CounterValue, []string{"address", "outcome"}}
	routeCopies    = metric{"route_copies_total", "Copies made for the route, by fate: copied (all), delivered, released, dropped. A route to a name has none: they count for the routes behind that name.", prometheus.CounterValue, []string{"pattern", "address", "fate"}}
	routeSkipped   = metric{"route_skipped_total", "Messages that a fan-out accepted without this required route, because it led to no receiver.", prometheus.CounterValue, []string{"pattern", "address"}}
	routeOutlier   = metric{"route_outlier", "1 for a route that fails far more than the other routes of its group. Only such routes have a series, at most 100.", prometheus.GaugeValue, []string{"pattern", "address"}}
	routeFailing   = metric{"route_failing", "1 for a required route, also that of a receiver, which is failing or degraded: a tenth or more of its recent copies fail. An empty address stands for all receivers of a name. Only such routes have a series, at most 100.", prometheus.GaugeValue, []string{"pattern", "address"}}
	routeDown      = metric{"route_down", "1 for a configured route that is down while messages come for it. Only such routes have a series, at most 100.", prometheus.GaugeValue, []string{"pattern", "address"}}
	standbyDown    = metric{"hop_standby_down", "1 for a hop that is the next standby of a failover group in use, and cannot be reached. Only such hops have a series, at most 100.", prometheus.GaugeValue, []string{"hop"}}
	hopDrained     = metric{"hop_drained", "1 for a hop, or a name as route:NAME, that an operator has drained. Only such hops have a series, at most 100.", prometheus.GaugeValue, []string{"hop"}}
	routeOutcomes  = metric{"route_outcomes_total", "Copies of the route, by the outcome with which they left it: accepted, rejected, released, modified. Each route of a split counts only its own copies, and a route to a name has none.", prometheus.CounterValue, []string{"pattern", "address", "outcome"}}
	hopOutcomes    = metric{"hop_outcomes_total", "Attempts to deliver a copy to the hop, by outcome: accepted, rejected, released, modified. A copy that could not be sent counts as released, and a pre-settled one that was sent as accepted. Copies that expire, loop or wait for a drained hop are left out.", prometheus.CounterValue, []string{"hop", "outcome"}}
	hopSettle      = metric{"hop_settle_seconds", "Time from sending a copy to the hop until its outcome. It is sampled: beyond 100 copies a second, and on passed links, one copy in 64 is measured.", histogramValue, []string{"hop"}}
	hopConnections = metric{"hop_connections", "Open connections to the hop, also those of passed links. Up to 100 hops get their own series, and the rest share the series other. An unused hop gives its series up when another needs one.", prometheus.GaugeValue, []string{"hop"}}
	hopWaiting     = metric{"hop_waiting", "Copies for the hop that are queued, or sent and not yet settled.", prometheus.GaugeValue, []string{"hop"}}
	hopCopies      = metric{"hop_copies_total", "Copies handed to the hop.", prometheus.CounterValue, []string{"hop"}}

	sourceState    = metric{"source_state", "1 for the state that the source is in: connecting, running, waiting, detached, paused, refused, reconnecting. The first 100 sources get their own series; the rest are added up in the series other.", prometheus.GaugeValue, []string{"source", "state"}}
	sourceHeld     = metric{"source_held_messages", "Messages that the source holds unsettled, because it cannot deliver them yet.", prometheus.GaugeValue, []string{"source"}}
	sourceSetAside = metric{"source_set_aside_messages", "Held jobs that have failed for good and have no dead letter. They wait for routectl source resume, while the others pass.", prometheus.GaugeValue, []string{"source"}}
	sourceRetries  = metric{"source_retries_total", "Failed attempts after which the source held a message.", prometheus.CounterValue, []string{"source"}}
	sourceMessages = metric{"source_messages_total", "Messages of the source, by fate: received (all), accepted (dead letters too), dead-lettered, expired.", prometheus.CounterValue, []string{"source", "fate"}}

	relayConnections = metric{"relay_connections", "Open relay connections.", prometheus.GaugeValue, nil}
	relayTopics      = metric{"relay_served_topics", "Relay topics being served, active or standby. A topic counts once for each connection that serves it.", prometheus.GaugeValue, nil}
	relayPending     = metric{"relay_pending_ops", "Relay ops in flight to a connection, whose sender has no reply yet.", prometheus.GaugeValue, nil}
	relayConnects    = metric{"relay_connects_total", "Relay connections accepted.", prometheus.CounterValue, nil}
	relayRefused     = metric{"relay_refused_connections_total", "Relay connections refused because of their token, domain, claim or origin, or at the connection limit.", prometheus.CounterValue, nil}
	relayFaults      = metric{"relay_faults_total", "Relay connections closed because of an internal error.", prometheus.CounterValue, nil}
	relayBad         = metric{"relay_bad_messages_total", "Relay messages refused as a whole: invalid JSON, a binary frame, or too many ops.", prometheus.CounterValue, nil}
	relayOps         = metric{"relay_ops_total", "Relay ops, by kind and result; ok means accepted.", prometheus.CounterValue, []string{"op", "result"}}

	eventConnections = metric{"event_connections", "Open connections of the event router, by class: component, router.", prometheus.GaugeValue, []string{"class"}}
	eventConnects    = metric{"event_connects_total", "Connections of components and linked routers to the event router.", prometheus.CounterValue, nil}
	eventSlow        = metric{"event_slow_connections", "Components and linked routers whose send queue is over events.soft.", prometheus.GaugeValue, nil}
	eventWaiting     = metric{"event_waiting", "Events queued for components and linked routers.", prometheus.GaugeValue, nil}
	eventsIn         = metric{"events_total", "Events accepted from components, linked routers and AMQP.", prometheus.CounterValue, nil}
	eventsNowhere    = metric{"events_unrouted_total", "Accepted events that had no subscriber.", prometheus.CounterValue, nil}
	eventCopies      = metric{"event_copies_total", "Copies of events queued for components and linked routers. Copies for AMQP are in fingerpost_link_copies_total.", prometheus.CounterValue, nil}
	eventSlowed      = metric{"event_slowed_total", "Times that the send queue of a component or linked router reached events.soft.", prometheus.CounterValue, nil}
	eventDisconnects = metric{"event_disconnects_total", "Components and linked routers disconnected because their send queue reached events.hard.", prometheus.CounterValue, nil}
	eventsKept       = metric{"events_kept", "Events retained for replay.", prometheus.GaugeValue, nil}
	eventBytes       = metric{"events_kept_bytes", "Memory of the events retained for replay.", prometheus.GaugeValue, nil}
	eventGaps        = metric{"event_gaps_total", "Outages of a linked router that the replay window has not covered, so that it may have missed events.", prometheus.CounterValue, nil}
	eventsForgotten  = metric{"events_forgotten_total", "Retained events removed, by reason: window (the replay window ended), memory (removed early to free memory).", prometheus.CounterValue, []string{"reason"}}

	connections = metric{"connections", "Open client connections.", prometheus.GaugeValue, nil}
	outcomes    = metric{"outcomes_total", "Outcomes sent to senders, by outcome.", prometheus.CounterValue, []string{"outcome"}}
	dropped     = metric{"dropped_total", "Pre-settled copies and copies for taps that were dropped, by reason.", prometheus.CounterValue, []string{"reason"}}
	deadLetters = metric{"dead_letters_total", "Dead letters that their destination accepted, by reason: no-route, expired, rejected, timeout.", prometheus.CounterValue, []string{"reason"}}
	failed      = metric{"component_failures_total", "Requests from HTTP and from components that were answered with a failure, by reason.", prometheus.CounterValue, []string{"reason"}}
	plain       = map[string]metric{
		"received":              {"messages_received_total", "Messages received.", prometheus.CounterValue, nil},
		"copies":                {"copies_total", "Copies handed to a hop.", prometheus.CounterValue, nil},
		"discarded":             {"messages_discarded_total", "Messages discarded because their route is null.", prometheus.CounterValue, nil},
		"unrouted":              {"messages_unrouted_total", "Messages that found no route or receiver at first. One that waits for its route is counted, even if it is delivered later.", prometheus.CounterValue, nil},
		"handedBack":            {"copies_handed_back_total", "Copies that went back to the member that sent them, as for another consumer. Each also counts as released or modified.", prometheus.CounterValue, nil},
		"unselected":            {"messages_unselected_total", "Unrouted messages whose address has routes, but none whose selector or when holds.", prometheus.CounterValue, nil},
		"deadLettersFailed":     {"dead_letters_failed_total", "Dead letters that had no route, were not accepted, or did not fit into limits.memory. The sender got the original outcome.", prometheus.CounterValue, nil},
		"deadLettersImpossible": {"dead_letters_impossible_total", "Failures that had no dead letter because the message was streamed, or not of AMQP's format.", prometheus.CounterValue, nil},
		"traces":                {"traces", "Running traces of routectl trace.", prometheus.GaugeValue, nil},
		"loops":                 {"messages_looped_total", "Messages refused because they were in a routing loop.", prometheus.CounterValue, nil},
		"repeats":               {"messages_repeated_total", "Duplicates that arrived from another router by a second path, and were not forwarded.", prometheus.CounterValue, nil},
		"handlerGone":           {"messages_handler_gone_total", "Messages refused for lack of a route, whose address once had one.", prometheus.CounterValue, nil},
		"notWired":              {"messages_not_wired_total", "Messages refused for lack of a route, whose address is not known to have had one.", prometheus.CounterValue, nil},
		"management":            {"management_requests_total", "Requests to $management. The message counters do not include them.", prometheus.CounterValue, nil},
		"managementAnswers":     {"management_answers_total", "Responses of $management, including notifications to watchers.", prometheus.CounterValue, nil},
		"meshKept":              {"mesh_kept_total", "Rembus publishes retained for replay.", prometheus.CounterValue, nil},
		"meshKeptBytes":         {"mesh_kept_bytes", "Size of the Rembus publishes currently retained.", prometheus.GaugeValue, nil},
		"meshForgotten":         {"mesh_forgotten_parts_total", "Segments of retained Rembus publishes deleted by age or size. A segment is a sixteenth of the store.", prometheus.CounterValue, nil},
		"meshNotKept":           {"mesh_not_kept_total", "Failed writes of Rembus publishes to the retention store.", prometheus.CounterValue, nil},
		"meshTooLargeToKeep":    {"mesh_too_large_to_keep_total", "Rembus publishes not retained because each would fill a quarter of mesh.retentionBytes.", prometheus.CounterValue, nil},
		"meshReplayed":          {"mesh_replayed_total", "Retained Rembus publishes replayed to a component.", prometheus.CounterValue, nil},
		"meshBehind":            {"mesh_behind_total", "Times that a Rembus component fell behind and had to catch up from the retained publishes.", prometheus.CounterValue, nil},
		"meshPublished":         {"mesh_published_total", "Rembus publishes received from components and routers.", prometheus.CounterValue, nil},
		"meshRequests":          {"mesh_requests_total", "Rembus requests received from components and routers.", prometheus.CounterValue, nil},
		"meshRefused":           {"mesh_refused_total", "Rembus requests, publishes and commands refused.", prometheus.CounterValue, nil},
		"meshBadFrames":         {"mesh_bad_frames_total", "Rembus frames that could not be parsed.", prometheus.CounterValue, nil},
		"meshGaps":              {"mesh_gaps_total", "Outages of another router that retention has not covered, so that it may have missed publishes.", prometheus.CounterValue, nil},
		"meshGaveUp":            {"mesh_gave_up_total", "Rembus publishes still unacknowledged after mesh.sendRetries.", prometheus.CounterValue, nil},
		"meshDropped":           {"mesh_dropped_total", "Times that the send queue of a Rembus component was too full for another publish.", prometheus.CounterValue, nil},
		"meshFlooded":           {"mesh_flooded_total", "Rembus commands and link-state updates forwarded to other routers.", prometheus.CounterValue, nil},
		"meshFloodedTwice":      {"mesh_flooded_twice_total", "Duplicate Rembus commands and link-state updates that arrived by a second path, and were not forwarded.", prometheus.CounterValue, nil},
		"relayKeysRefused":      {"relay_keys_refused_total", "Changes of the relay's keys file that were refused. The previous keys stay in use.", prometheus.CounterValue, nil},
		"usersRefused":          {"users_refused_total", "Changes of the users file that were refused. The previous users stay in use.", prometheus.CounterValue, nil},
		"certificatesRefused":   {"certificates_refused_total", "Changes of a listener's certificate, or of the secret files of NATS, that were refused. The previous ones stay in use.", prometheus.CounterValue, nil},
		"hopsRefused":           {"hops_refused_total", "Changes of a hop's password or certificate files that were refused. The previous ones stay in use.", prometheus.CounterValue, nil},
		"oauthKeysFailing":      {"oauth_keys_failing", "1 while the keys of oauth cannot be loaded, else 0. Tokens with an unknown key are then refused.", prometheus.GaugeValue, nil},
		"managementUnanswered":  {"management_unanswered_total", "Responses of $management whose receiver was gone.", prometheus.CounterValue, nil},
		"natsConnected":         {"nats_connected", "1 while the component broker is connected to NATS, else 0.", prometheus.GaugeValue, nil},
		"componentStreams":      {"component_streams", "Open gRPC streams of components.", prometheus.GaugeValue, nil},
		"componentConnects":     {"component_connects_total", "gRPC streams of components accepted.", prometheus.CounterValue, nil},
		"componentsRefused":     {"component_refused_total", "gRPC streams refused because the component failed to authenticate or did not register.", prometheus.CounterValue, nil},
		"componentRequests":     {"component_requests_total", "HTTP requests received for components.", prometheus.CounterValue, nil},
		"componentEvents":       {"component_events_total", "Events accepted by the component broker from HTTP, components and other brokers.", prometheus.CounterValue, nil},
		"streamed":              {"messages_streamed_total", "Large messages that are forwarded while they are still arriving.", prometheus.CounterValue, nil},
		"spoolBytes":            {"spool_bytes", "Space in temporary files reserved for messages, bounded by limits.spool.", prometheus.GaugeValue, nil},
		"aborted":               {"streams_aborted_total", "Streamed messages that their sender aborted or did not finish.", prometheus.CounterValue, nil},
		"stalled":               {"streams_stalled_total", "Copies of streamed messages that were abandoned because their receiver stopped reading.", prometheus.CounterValue, nil},
		"behind":                {"receivers_behind_total", "AMQP receivers detached because too many events were queued.", prometheus.CounterValue, nil},
		"outbox":                {"outbox_messages", "Rembus publishes and events that an AMQP hop has yet to accept, of those whose senders get an answer.", prometheus.GaugeValue, nil},
		"preSettledLost":        {"presettled_lost_total", "Pre-settled AMQP messages and their required copies that were dropped before their expiry. No sender is told.", prometheus.CounterValue, nil},
		"repliesLost":           {"replies_lost_total", "Replies to dynamic addresses that were accepted, and then dropped before their expiry. No sender is told.", prometheus.CounterValue, nil},
		"eventsMissed":          {"events_missed_total", "Copies of events lost because the hop of their route was too slow or unreachable.", prometheus.CounterValue, nil},
		"replayed":              {"messages_replayed_total", "Events replayed to AMQP receivers.", prometheus.CounterValue, nil},
		"connectionsRefused":    {"connections_refused_total", "Client connections refused at limits.connections or limits.connectionsPerHost.", prometheus.CounterValue, nil},
		"descriptorShortages":   {"descriptor_shortages_total", "Times that no file descriptor was free for a new AMQP connection over TCP.", prometheus.CounterValue, nil},
		"logLinesDropped":       {"log_lines_dropped_total", "Log lines that were dropped because standard error was full or closed, including audit lines.", prometheus.CounterValue, nil},
		"auditLinesDropped":     {"audit_lines_dropped_total", "Audit lines that were dropped because standard error was full or closed.", prometheus.CounterValue, nil},
		"otherProtocolsRefused": {"other_protocols_refused_total", "Connections of other protocols that could not be relayed to the home. The log has the reason.", prometheus.CounterValue, nil},
		"handshakesFailed":      {"handshakes_failed_total", "Connections that failed in the TLS handshake.", prometheus.CounterValue, nil},
		"loginsFailed":          {"logins_failed_total", "Logins refused: a wrong password, an unknown user, or too many failed attempts.", prometheus.CounterValue, nil},
		"unauthorized":          {"unauthorized_total", "Messages and links refused because the client may not use the address.", prometheus.CounterValue, nil},
		"linksRefused":          {"links_refused_total", "Links that the router has refused, for any reason. The log gives it.", prometheus.CounterValue, nil},
		"tooLarge":              {"too_large_total", "Links closed because a message was over the size limit.", prometheus.CounterValue, nil},
		"expired":               {"expired_total", "Messages and copies whose time to live ended before they were sent.", prometheus.CounterValue, nil},
		"overdue":               {"overdue_total", "Copies of a fan-out left unsettled for 5 minutes, and unsettled copies beyond the hard limit that are optional or whose sender is gone.", prometheus.CounterValue, nil},
		"unusableRoutes":        {"row_problems_total", "Routes that matched a message but whose address was unusable.", prometheus.CounterValue, nil},
	}
)

// counterMetric returns the metric and the label values for one of the node's counters. An unknown
// counter is exported under its own name.
func counterMetric(name string) (metric, []string) {
	switch name {
	case "connections":
		return connections, nil
	case "accepted", "rejected", "released", "modified":
		return outcomes, []string{name}
	}
	if d, ok := plain[name]; ok {
		return d, nil
	}
	if reason, ok := strings.CutPrefix(name, "dropped"); ok && reason != "" {
		return dropped, []string{snake(reason)}
	}
	if reason, ok := strings.CutPrefix(name, "deadLetters"); ok && reason != "" {
		// The label spells the reason as the dead letter's annotation does.
		return deadLetters, []string{strings.ReplaceAll(snake(reason), "_", "-")}
	}
	if reason, ok := strings.CutPrefix(name, "componentFailed"); ok && reason != "" {
		return failed, []string{snake(reason)}
	}
	return metric{snake(name) + "_total", "The counter " + name + " of the router.", prometheus.CounterValue, nil}, nil
}

// snake converts camel case to snake case: droppedBusy becomes dropped_busy.
func snake(name string) string {
	var b strings.Builder
	for i, r := range name {
		if unicode.IsUpper(r) {
			if i > 0 {
				b.WriteByte('_')
			}
			r = unicode.ToLower(r)
		}
		b.WriteRune(r)
	}
	return b.String()
}
