package memory

import (
	"sync"
	"sync/atomic"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// MinLimit is the smallest bound that a configuration may set: below it, a few messages of 1 MiB
// would fill the budget.
const MinLimit = 16 << 20

// assumedMemory is used for the machine's memory on a system that does not report it.
const assumedMemory = 2 << 30

// Default returns 60 % of the cgroup's memory limit or of the machine's memory, whichever is less.
func Default() int64 { return shareOf(memlimit.FromCgroup, memlimit.FromSystem) }

// shareOf returns 60 % of the least that any source reports.
func shareOf(sources ...func() (uint64, error)) int64 {
	var least uint64
	for _, source := range sources {
		if n, err := source(); err == nil && n > 0 && (least == 0 || n < least) {
			least = n
		}
	}
	if least == 0 {
		least = assumedMemory
	}
	return max(int64(least/5*3), MinLimit)
}

// Budget counts the bytes that messages occupy against one limit. It is safe for concurrent use.
//
// Invariant: Used is the sum of all accounts whenever no Add is under way.
type Budget struct {
	limit int64

	used atomic.Int64
	peak atomic.Int64 // the highest value of used since takePeak

	windows windows
	turns   turns

	mu       sync.Mutex // guards accounts
	accounts map[string]*Account
}

// New returns a budget of limit bytes, or of [Default] if limit is not positive.
func New(limit int64) *Budget {
	if limit <= 0 {
		limit = Default()
	}
	return &Budget{limit: limit, accounts: map[string]*Account{}}
}

// Limit returns the bound in bytes.
func (b *Budget) Limit() int64 { return b.limit }

// Used returns the bytes that all accounts hold. It costs one atomic load.
func (b *Budget) Used() int64 { return b.used.Load() }

// Tight reports whether half of the limit is used. From then on, users of much memory are slowed,
// and replay windows are trimmed.
func (b *Budget) Tight() bool { return b.Used() >= b.limit/2 }

// Full reports whether three quarters of the limit are used. From then on, only users of little
// memory continue, and messages that have begun are finished.
func (b *Budget) Full() bool { return b.Used() >= b.limit/4*3 }

// Account returns the account of a protocol; the same name gives the same account.
func (b *Budget) Account(protocol string) *Account {
	b.mu.Lock()
	defer b.mu.Unlock()
	a := b.accounts[protocol]
	if a == nil {
		a = &Account{budget: b}
		b.accounts[protocol] = a
	}
	return a
}

// ByProtocol returns the bytes that each account holds.
func (b *Budget) ByProtocol() map[string]int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := make(map[string]int64, len(b.accounts))
	for protocol, a := range b.accounts {
		all[protocol] = a.Used()
	}
	return all
}

// takePeak returns the most that was used since the last call.
func (b *Budget) takePeak() int64 {
	now := b.Used()
	return max(b.peak.Swap(now), now)
}

// Account is one protocol's part of a budget. It is safe for concurrent use.
type Account struct {
	budget *Budget
	used   atomic.Int64
}

// Used returns the bytes that the account holds.
func (a *Account) Used() int64 { return a.used.Load() }

// Add counts bytes as held, or as given back if negative. It never blocks and may be called under
// any lock. It writes two shared counters, so hot paths call it once for a read, not for a message.
// A nil account counts nothing.
//
// Count a large buffer before allocating it. An allocation may wait for the garbage collector, and
// meanwhile any number of goroutines would find the same bytes free.
func (a *Account) Add(bytes int64) {
	if bytes == 0 || a == nil {
		return
	}
	b := a.budget
	a.used.Add(bytes)
	used := b.used.Add(bytes)
	if bytes < 0 {
		return
	}
	if used > b.peak.Load() {
		b.peak.Store(used) // a race may lose a little, which does not matter to its one reader
	}
	if used >= b.limit/2 {
		b.scheduleTrim()
	}
}
