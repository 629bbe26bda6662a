package mesh

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"sync"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/linkstate"
	"github.com/fingerpost/fingerpost/internal/base/store/statefile"
)

// interests records since when other routers have wanted their topics. The replay of an outage begins
// well before the outage, and would otherwise bring publishes that are older than a subscription. A
// missing entry only makes a replay longer, so the file is written at shutdown alone. After its header,
// it has lines of "STAMP NODE PATTERN".
type interests struct {
	mu     sync.Mutex       // guards stamps; it is a leaf
	stamps map[string]int64 // keyed by "NODE PATTERN"; emptied when it has maxRecent entries
}

const (
	interestsFile    = "interests"
	interestsHeader  = "version 1\n"
	maxInterestsFile = 128 << 20 // exceeds maxRecent lines with the longest topics
)

// since returns the stamp after which a router has wanted a pattern, or 0 if that is unknown.
func (x *interests) since(node, pattern string) int64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.stamps[node+" "+pattern]
}

func (x *interests) add(node, pattern string, stamp int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.stamps == nil || len(x.stamps) >= maxRecent {
		x.stamps = map[string]int64{}
	}
	x.stamps[node+" "+pattern] = stamp
}

// load reads the file in the directory of the retention log, before the mesh starts.
func (x *interests) load(o *Options) {
	if o.RetentionDir == "" {
		return
	}
	name := filepath.Join(o.RetentionDir, interestsFile)
	text, err := statefile.Read(name, maxInterestsFile)
	if lines, ok := bytes.CutPrefix(text, []byte(interestsHeader)); ok {
		x.stamps = parseOutages(lines)
	} else if !errors.Is(err, fs.ErrNotExist) {
		o.Log.Warn("a file cannot be read as version 1, so other routers may be replayed older publishes", "file", name, "error", err)
	}
}

// save writes the entries that are newer than the stamp oldest.
func (x *interests) save(o *Options, oldest int64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	maps.DeleteFunc(x.stamps, func(_ string, stamp int64) bool { return stamp < oldest })
	if o.RetentionDir == "" || len(x.stamps) == 0 {
		return
	}
	name := filepath.Join(o.RetentionDir, interestsFile)
	if err := statefile.Write(name, appendOutages([]byte(interestsHeader), x.stamps)); err != nil {
		o.Log.Warn("failed to persist since when other routers want their topics", "file", name, "error", err)
	}
}

// noteInterest records a new topic of a router, before its route is written. A topic that is learned
// during an outage may be of any age. The caller holds np.mu.
func (np *nativePeers) noteInterest(p nextHop, ad linkstate.Advertisement) {
	node := np.database.NodeName(ad.Origin)
	if ad.Kind != linkstate.Topic || !ad.Alive || np.mesh.retained == nil || np.outages.since[node] != 0 {
		return
	}
	if r, ok := np.route(p, ad.Origin, ad.Key); ok && !np.mesh.hasRoute(r) {
		np.interests.add(node, r.Pattern, np.mesh.retained.DeliveredUpTo())
	}
}
