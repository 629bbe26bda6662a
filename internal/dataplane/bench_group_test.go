package dataplane_test

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/engine"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func BenchmarkOneOf1000Receivers(b *testing.B) {
	r := start(b, dataplane.Options{})
	got := &atomic.Int64{}
	over := make(chan struct{})
	var routes []string
	for i := range 1000 {
		name := fmt.Sprint("W", i)
		dialLoader(b, r, &loader{role: engine.RoleReceiver, address: name, window: 1000, got: got, want: int64(b.N), over: over})
		routes = append(routes, "Q --> "+r.link(name)+" ; pick=any")
	}
	r.mergeLines(routes...)
	s := dialLoader(b, r, &loader{role: engine.RoleSender, address: "Q"})
	m := wire.Message{Data: [][]byte{make([]byte, 100)}}
	s.payload, _ = m.Append(nil)
	for range 1000 {
		s.free = append(s.free, &engine.OutDelivery{})
	}
	b.ReportAllocs()
	b.ResetTimer()
	s.c.Do(func() {
		s.left = b.N
		s.pump()
	})
	<-over
}
