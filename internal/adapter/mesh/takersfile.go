package mesh

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/fingerpost/fingerpost/internal/store/statefile"
)

// takersFile is the state of Options.TakersFile.
type takersFile struct {
	mu        sync.Mutex // is held while the file is written; it comes before takers.mu
	isFailing bool       // the latest write has failed, and that is logged
}

// storedTakers is the format of that file.
type storedTakers struct {
	Version int           `json:"version"`
	Takers  []storedTaker `json:"routers"`
}

type storedTaker struct {
	Hop    string   `json:"hop"`
	Name   string   `json:"name"`
	Label  string   `json:"label"`
	Via    string   `json:"via"`
	Topics []string `json:"topics"`
}

const (
	takersVersion  = 1
	maxTakersBytes = 1 << 30
)

func (t *taker) allPatterns() []string {
	return slices.Concat(slices.Sorted(maps.Keys(t.topics.patterns)), slices.Sorted(maps.Keys(t.former.patterns)))
}

// LoadTakers reads Options.TakersFile, if there is one. Call it before the node opens its outbox.
func (m *Mesh) LoadTakers() error {
	var file storedTakers
	if err := statefile.ReadJSON(m.opts.TakersFile, maxTakersBytes, takersVersion, &file); err != nil {
		return fmt.Errorf("read the routers that publishes wait for from %s: %w", m.opts.TakersFile, err)
	}
	x := &m.takers
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, stored := range file.Takers {
		t := x.insert(&taker{hop: stored.Hop, name: stored.Name, label: stored.Label, via: stored.Via})
		for _, pattern := range stored.Topics {
			t.topics.set(pattern, true)
		}
	}
	return nil
}

// save writes the file if the takers have changed. After a failure, which it logs, the next call tries again.
func (x *takers) save() error {
	name := x.m.opts.TakersFile
	if name == "" {
		return nil
	}
	x.file.mu.Lock()
	defer x.file.mu.Unlock()
	x.mu.Lock()
	file, isDue := storedTakers{Version: takersVersion}, x.isUnsaved || x.file.isFailing
	for i := 0; isDue && i < len(x.all); i++ {
		t := x.all[i]
		file.Takers = append(file.Takers, storedTaker{t.hop, t.name, t.label, t.via, t.allPatterns()})
	}
	x.isUnsaved = false
	x.mu.Unlock()
	if !isDue {
		return nil
	}
	text, _ := json.Marshal(file)
	err := statefile.Write(name, text)
	if err != nil && !x.file.isFailing {
		x.m.opts.Log.Error("the routers that publishes wait for cannot be persisted: after a restart, publishes do not wait for them",
			"file", name, "error", err)
	}
	x.file.isFailing = err != nil
	return err
}
