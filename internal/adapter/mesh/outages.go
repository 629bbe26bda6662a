package mesh

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/store/statefile"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// outages records since when each native peer may have missed publishes, so that they can be
// replayed when it is reachable again. nativePeers.mu guards it. It is stored beside the retention
// log as lines of "STAMP NODE", in which the stamp 0 means that the router is up to date.
type outages struct {
	mesh    *Mesh
	since   map[string]int64 // keyed by node name
	metAt   map[string]int64 // when this run first reached each node; no replay starts earlier
	gaps    map[string]bool  // lists the nodes whose outage is reported to have a gap
	changed bool             // since differs from the file
	failed  bool             // an error has been logged
}

const (
	outagesFile = "routers"
	maxOutages  = 1 << 12
)

// nodeName identifies this router across restarts. Without a state directory only its name does.
func (m *Mesh) nodeName() string {
	if m.opts.RetentionDir == "" {
		return m.opts.Name
	}
	return m.node.ID()
}

// maxTransitTime is how long publishes may have been lost before a dead connection ends. Its
// pings end a WebSocket after up to three periods.
func (m *Mesh) maxTransitTime() int64 { return int64(4 * m.opts.PingEvery) }

// loadOutages reads the outages file. A router that was still reachable at shutdown may have missed
// the last publishes in the log, so it gets an outage too.
func loadOutages(m *Mesh) outages {
	x := outages{mesh: m, since: map[string]int64{}, metAt: map[string]int64{}, gaps: map[string]bool{}}
	if m.retained == nil || m.opts.RetentionDir == "" {
		return x
	}
	text, err := statefile.Read(x.file(), maxOutages*(wire.MaxName+32))
	if errors.Is(err, fs.ErrNotExist) {
		return x
	}
	x.report(err)
	x.since = parseOutages(text)
	for node, since := range x.since {
		if since == 0 {
			x.since[node] = max(m.retained.LastStamp()-m.maxTransitTime(), 1)
		}
	}
	return x
}

// parseOutages ignores malformed lines.
func parseOutages(text []byte) map[string]int64 {
	all := map[string]int64{}
	for line := range strings.Lines(string(text)) {
		stamp, node, ok := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		since, err := strconv.ParseInt(stamp, 10, 64)
		if ok && err == nil && since >= 0 && wire.NameProblem(node) == "" {
			all[node] = since
		}
	}
	return all
}

func appendOutages(b []byte, all map[string]int64) []byte {
	for node, since := range all {
		b = fmt.Appendf(b, "%d %s\n", since, node)
	}
	return b
}

func (x *outages) file() string { return filepath.Join(x.mesh.opts.RetentionDir, outagesFile) }

func (x *outages) report(err error) {
	if err != nil && !x.failed {
		x.failed = true
		x.mesh.opts.Log.Error("failed to persist the list of disconnected routers", "file", x.file(), "error", err)
	}
}

// begin records that a router is unreachable, or that its previous path has broken. That path began
// at the session via, which may have been mute for any time.
func (x *outages) begin(node, via string) {
	since := time.Now().UnixNano() - x.mesh.maxTransitTime()
	if s := x.mesh.findSession(via); s != nil {
		if v := s.verdict(); v.IsSilent() {
			since = min(since, v.Since.Add(-x.mesh.opts.PingEvery).UnixNano())
		}
	}
	if x.mesh.retained != nil && node != "" && x.since[node] == 0 {
		x.since[node] = max(since, x.metAt[node], 1)
		x.changed = true
	}
}

// start returns the time when the outage of a router behind link began, or 0 if it has none. It
// starts to track an unknown router.
func (x *outages) start(node string, link *session) int64 {
	if _, known := x.since[node]; !known && x.mesh.retained != nil {
		x.since[node] = 0
		x.changed = true
		if x.mayHaveForgotten(link) {
			x.since[node] = x.mesh.started.UnixNano()
		} else {
			x.metAt[node] = time.Now().UnixNano()
		}
	}
	return x.since[node]
}

// mayHaveForgotten reports whether a router behind link, which is new to this run, may have been
// known before a restart. Without a state directory, this is assumed for routers that are reached
// soon after the start, or soon after the first connection to a configured peer.
func (x *outages) mayHaveForgotten(link *session) bool {
	if link.isMember.Load() { // A new member needs what its subscribers may ask for.
		return true
	}
	began := x.mesh.started
	if c := link.currentConn(); c != nil && c.dialled != nil {
		began = c.dialled.firstReached
	}
	return x.mesh.opts.RetentionDir == "" && time.Since(began) < x.mesh.restartWait()
}

// end records that a router has caught up.
func (x *outages) end(node string) {
	if x.since[node] != 0 {
		x.since[node] = 0
		x.changed = true
	}
	delete(x.gaps, node)
}

// reportGaps warns if the retention log has dropped a publish that the replay of an outage would
// have sent. It warns once for each outage.
func (x *outages) reportGaps() {
	lost := x.mesh.retained.Stats().LostUpTo
	for node, since := range x.since {
		if since != 0 && since <= lost && !x.gaps[node] {
			x.gaps[node] = true
			x.reportGap(node, "they are beyond mesh.retention or mesh.retentionBytes")
		}
	}
}

func (x *outages) reportGap(router, reason string) {
	x.mesh.count.gaps.Add(1)
	x.mesh.opts.Log.Warn("the subscribers at an unreachable router may not get all publishes that they miss",
		"router", router, "reason", reason)
}

func (np *nativePeers) reportGaps() {
	np.mu.Lock()
	defer np.mu.Unlock()
	np.outages.reportGaps()
}

// reportUnstored reports at shutdown the outages whose publishes are only in memory.
func (np *nativePeers) reportUnstored() {
	np.mu.Lock()
	defer np.mu.Unlock()
	for node, since := range np.outages.since {
		if np.mesh.opts.RetentionDir == "" && since != 0 && since <= np.mesh.retained.LastStamp() {
			np.outages.reportGap(node, "this router stops, and has no state directory")
		}
	}
}

// save writes the file if it has changed. Beyond maxOutages it drops the oldest outages.
func (x *outages) save() {
	if !x.changed {
		return
	}
	x.changed = false
	for len(x.since) > maxOutages {
		x.forgetOldest()
	}
	if x.mesh.opts.RetentionDir != "" {
		x.report(statefile.Write(x.file(), appendOutages(nil, x.since)))
	}
}

func (x *outages) forgetOldest() {
	oldest := ""
	at := int64(0)
	for node, since := range x.since {
		if at == 0 || (since != 0 && since < at) {
			oldest = node
			at = since
		}
	}
	delete(x.since, oldest)
	delete(x.metAt, oldest)
	delete(x.gaps, oldest)
}
