package handover

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/fingerpost/fingerpost/internal/base/store/statefile"
)

// Record is the part of a taker that may outlive the process. Each adapter has its own format for it.
type Record struct {
	Identity
	Hop           string
	Names, Former []string
}

// maxFileBytes bounds the file that is read.
const maxFileBytes = 1 << 30

// Load reads Options.File, if there is one, into content, and adds the takers that decode then returns.
// Call it before the node opens its outbox.
func (x *Takers) Load(version int, content any, decode func() []Record) error {
	if err := statefile.ReadJSON(x.options.File, maxFileBytes, version, content); err != nil {
		return fmt.Errorf("read %s, which lists the routers that take over %s: %w", x.options.File, x.options.Noun, err)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, r := range decode() {
		x.insert(r)
	}
	return nil
}

func (x *Takers) newSet() nameSet { return nameSet{scheme: x.options.PatternScheme} }

func (x *Takers) insert(r Record) *taker {
	t := &taker{Identity: r.Identity, hop: r.Hop, names: x.newSet(), former: x.newSet()}
	t.setNames(r.Names, false)
	x.all = append(x.all, t)
	x.hasAny.Store(true)
	return t
}

func (t *taker) record() Record {
	return Record{t.Identity, t.hop, slices.Sorted(maps.Keys(t.names.patterns)), slices.Sorted(maps.Keys(t.former.patterns))}
}

// Save writes the file if the takers have changed. After a failure, which it logs, the next call tries again.
func (x *Takers) Save() error {
	if x.options.File == "" {
		return nil
	}
	x.saving.Lock()
	defer x.saving.Unlock()
	var records []Record
	x.mu.Lock()
	isDue := x.isUnsaved || x.isFailing
	for i := 0; isDue && i < len(x.all); i++ {
		records = append(records, x.all[i].record())
	}
	x.isUnsaved = false
	x.mu.Unlock()
	if !isDue {
		return nil
	}
	text, _ := json.Marshal(x.options.Encode(records))
	err := statefile.Write(x.options.File, text)
	if err != nil && !x.isFailing {
		x.options.Log.Error("cannot persist the list of routers that take over "+x.options.Noun+": after a restart, nothing waits for them",
			"file", x.options.File, "error", err)
	}
	x.isFailing = err != nil
	return err
}
