package cluster

import "time"

// watchCopies keeps the status informed of the copies of the log, until the member is closed. It has a
// goroutine of its own, because a chunk store that does not answer must not delay edits.
func (m *Member) watchCopies() {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-tick.C:
		}
		ctx, cancel := m.requestContext()
		entries, chunks := m.log.Copies(ctx)
		cancel()
		m.mu.Lock()
		m.status.LogSurvives, m.status.ChunksSurvive = entries.Survives(), chunks.Survives()
		m.mu.Unlock()
	}
}
