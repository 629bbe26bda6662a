package dataplane_test

import (
	"fmt"
	"runtime"
	"sync"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// BenchmarkManyAddresses sends by anonymous links to addresses with a receiver each, unsettled: what it costs is mostly what has to come
// into the processor's cache for each message.
func BenchmarkManyAddresses(b *testing.B) {
	b.Run("2000", func(b *testing.B) { benchmarkMany(b, 2000) })
	b.Run("10000", func(b *testing.B) { benchmarkMany(b, 10_000) })
}

func benchmarkMany(b *testing.B, many int) {
	send := prepareMany(b, 16, many)
	b.ReportAllocs()
	b.ResetTimer()
	send(b.N)
	b.StopTimer()
}

func TestNoAllocationPerMessageToManyAddresses(t *testing.T) {
	const n = messagesToMany
	send := prepareMany(t, 2, 100)
	send(n / 10)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	send(n)
	runtime.ReadMemStats(&after)
	if per := float64(after.Mallocs-before.Mallocs) / n; per > allocationsAllowed {
		t.Errorf("%.2f allocations a message", per)
	}
}

// prepareMany attaches so many receiving connections to the addresses; send has as many others send about n messages in all.
func prepareMany(b testing.TB, ends, many int) (send func(n int)) {
	r := start(b, dataplane.Options{})
	names, payloads := make([][]string, ends), make([][]byte, many)
	for i := range many {
		a := fmt.Sprintf("bench/%d", i)
		names[i%ends] = append(names[i%ends], a)
		m := wire.Message{Properties: &wire.Properties{To: a, HasTo: true}, Data: [][]byte{make([]byte, 100)}}
		payloads[i], _ = m.Append(nil)
	}
	var attached, running, over sync.WaitGroup
	b.Cleanup(running.Wait) // when all are closed
	for i := range ends {
		attached.Add(1)
		p := connectRaw(b, r, fmt.Sprint("receiver ", i))
		running.Go(func() { p.receive(names[i], attached.Done) })
	}
	attached.Wait()
	return func(n int) {
		for i := range ends {
			p := connectRaw(b, r, fmt.Sprint("sender ", i))
			over.Go(func() { p.send(n/ends+1, payloads, i*many/ends) })
		}
		over.Wait()
	}
}
