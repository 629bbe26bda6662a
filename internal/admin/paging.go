package admin

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fingerpost/fingerpost/routetable"
)

// The bounds of the snapshots that are held for clients that page over them.
const (
	maxHeld     = 8
	maxHeldIdle = 2 * time.Minute
)

// heldSnapshot is a table that a client pages through. Its token is the table's generation, which
// identifies it exactly.
type heldSnapshot struct {
	snapshot *routetable.Snapshot
	touched  time.Time

	text map[storeForm]storedTable

	listing atomic.Pointer[pagedListing] // nil while a page uses it
}

// storedTable is the answer to STORE, before it is cut into pages.
type storedTable struct {
	text  string
	files []string // the origins of the watched files that it leaves out
}

// storeForm holds the options with which STORE writes a snapshot.
type storeForm struct{ all, withFiles, masked bool }

func (h *heldSnapshot) token() uint64 { return h.snapshot.Generation() }

// hold returns the snapshot that the argument snapshot names, or the current one if there is no
// such argument. It retains the snapshot for the next page.
func (c *Core) hold(a args) (*heldSnapshot, error) {
	token, given, err := a.Count("snapshot")
	if err != nil {
		return nil, err
	}
	now := c.options.Now()
	current := c.table.Snapshot()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expireHeld(now)
	if !given {
		token = current.Generation()
	}
	for _, h := range c.held {
		if h.token() == token {
			h.touched = now
			return h, nil
		}
	}
	if current.Generation() != token {
		return nil, refuse(StatusNotFound, "snapshot: %d has expired (it lasts %v): start again without it", token, maxHeldIdle)
	}
	if len(c.held) >= maxHeld {
		oldest := 0
		for i, h := range c.held {
			if h.touched.Before(c.held[oldest].touched) {
				oldest = i
			}
		}
		c.held = append(c.held[:oldest], c.held[oldest+1:]...)
	}
	h := &heldSnapshot{snapshot: current, touched: now}
	c.held = append(c.held, h)
	return h, nil
}

// expireHeld releases the snapshots and diffs that have been idle for too long. The caller holds
// mu.
func (c *Core) expireHeld(now time.Time) {
	c.held = slices.DeleteFunc(c.held, func(h *heldSnapshot) bool { return now.Sub(h.touched) > maxHeldIdle })
	c.diffs = slices.DeleteFunc(c.diffs, func(h *heldDiff) bool { return now.Sub(h.touched) > maxHeldIdle })
}

// Sweep releases what clients have abandoned: unfinished loads, and the tables that they were paging
// over. The owner of the Core calls it from time to time.
func (c *Core) Sweep() {
	now := c.options.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.loads.expire(now)
	c.expireHeld(now)
}

// storeText returns the snapshot in arrow form.
func (c *Core) storeText(h *heldSnapshot, form storeForm) (storedTable, error) {
	c.mu.Lock()
	stored, ok := h.text[form]
	c.mu.Unlock()
	if ok {
		return stored, nil
	}
	defer collectOftenIf(isLarge(h.snapshot))()
	f := h.snapshot.PackedFile(form.all)
	if !form.withFiles {
		stored.files = f.DropWatched()
	}
	if form.masked {
		f.Mask()
	}
	const usualLine = 64
	var b strings.Builder
	b.Grow(f.Len() * usualLine) // Growing step by step leaves four times the text as garbage.
	if err := f.WriteArrow(&b); err != nil {
		return stored, err
	}
	if f.Len() == 0 { // A load refuses a file without routes, unless it says that it has none.
		b.WriteString("routes: []\n")
	}
	stored.text = b.String()
	if form.masked { // Offsets count the text as it is shown.
		stored.text = routetable.MaskSecrets(stored.text)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if h.text == nil {
		h.text = map[storeForm]storedTable{}
	}
	h.text[form] = stored
	return stored, nil
}

// dropText releases a snapshot's arrow text, after its last page was sent.
func (c *Core) dropText(h *heldSnapshot, form storeForm) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(h.text, form)
}
