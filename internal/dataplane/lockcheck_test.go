//go:build race

package dataplane

import (
	"fmt"
	"strings"
	"sync"
	"testing"
)

func TestOneGoroutineIsEnoughToFindAMissingLock(t *testing.T) {
	c, q := new(conn), &sendQueue{mu: new(sync.Mutex)}
	for owner, x := range map[string]struct {
		mu   *sync.Mutex
		call func()
	}{
		"an inlet":     {&c.mu, func() { newDelivery(c, nil, nil) }},
		"a send queue": {q.mu, q.sendWaiting},
	} {
		t.Run(owner, func(t *testing.T) {
			x.mu.Lock()
			x.call()
			x.mu.Unlock()
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, "the lock of "+owner) {
					t.Errorf("the panic without the lock is %s", got)
				}
			}()
			x.call()
		})
	}
}
