package mesh

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/statefile"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
)

// outages is since when each router of our kind has not been reached, by who it is: from then on it gets what is kept when it is back (rest.go), and so do
// those on the way. It is a file beside what is kept, of lines:
//
//	STAMP NODE    NODE may have missed what was published from then on; 0: it can be reached
//
// Guarded by the lock of kin.
type outages struct {
	m       *Mesh
	since   map[string]int64 // 0: it can be reached
	changed bool             // since it was written
	failed  bool             // that was logged
}

const (
	outagesFile = "routers"
	maxOutages  = 1 << 12 // routers that are away
)

// nodeName is who this router is in all its lives: where it keeps nothing on disk, no more than its name.
func (m *Mesh) nodeName() string {
	if m.opts.RetentionDir == "" {
		return m.opts.Name
	}
	return m.node.ID()
}

// maxTransitTime is how long a publish may have been on its way to a router without anybody knowing that it does not get there.
func (m *Mesh) maxTransitTime() int64 { return int64(2 * m.opts.PingEvery) }

// loadOutages reads the file. Who could be reached when this router ended may have missed the end of what is kept.
func loadOutages(m *Mesh) outages {
	x := outages{m: m, since: map[string]int64{}}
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

// parseOutages reads the lines of a file. What is none is passed over.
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

func (x *outages) file() string { return filepath.Join(x.m.opts.RetentionDir, outagesFile) }

func (x *outages) report(err error) {
	if err != nil && !x.failed {
		x.failed = true
		x.m.opts.Log.Error("which routers are away cannot be kept", "file", x.file(), "error", err)
	}
}

// begin notes that a router cannot be reached any more, or not by the way that it was.
func (x *outages) begin(node string) {
	if x.m.retained != nil && node != "" && x.since[node] == 0 {
		x.since[node], x.changed = max(time.Now().UnixNano()-x.m.maxTransitTime(), 1), true
	}
}

// start tells since when a router that is reached has missed what was published; 0: it has not.
func (x *outages) start(node string) int64 {
	since, known := x.since[node]
	if !known && x.m.retained != nil {
		x.since[node], x.changed = 0, true
	}
	return since
}

// end notes that a router has got what it missed.
func (x *outages) end(node string) {
	if x.since[node] != 0 {
		x.since[node], x.changed = 0, true
	}
}

// save writes the file, where something has changed. Of too many routers those that are away the longest are forgotten.
func (x *outages) save() {
	if !x.changed {
		return
	}
	x.changed = false
	for len(x.since) > maxOutages {
		x.forgetOldest()
	}
	if x.m.opts.RetentionDir != "" {
		x.report(statefile.Write(x.file(), appendOutages(nil, x.since)))
	}
}

func (x *outages) forgetOldest() {
	oldest, at := "", int64(0)
	for node, since := range x.since {
		if at == 0 || since != 0 && since < at {
			oldest, at = node, since
		}
	}
	delete(x.since, oldest)
}
