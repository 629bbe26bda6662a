package recent

import (
	"sync"
	"time"
)

// Value holds the latest result of a search. The zero value is ready for use.
type Value[T any] struct {
	mu      sync.Mutex // held during a search
	latest  T
	foundAt time.Time
}

// Get returns the latest result if it is less than maxAge old, and otherwise calls find. A caller that
// arrives during a search shares its result, even if maxAge is 0. Callers must not change the result.
func (v *Value[T]) Get(maxAge time.Duration, find func() T) T {
	askedAt := time.Now()
	v.mu.Lock()
	defer v.mu.Unlock()
	if !v.foundAt.After(askedAt.Add(-maxAge)) {
		v.latest = find()
		v.foundAt = time.Now()
	}
	return v.latest
}
