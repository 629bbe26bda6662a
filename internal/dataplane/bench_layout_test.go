package dataplane

import (
	"testing"
	"unsafe"
)

// Beyond these sizes the allocator no longer aligns them to cache lines.
func TestTheHotStructsFillWholeCacheLines(t *testing.T) {
	if d, ln := unsafe.Sizeof(delivery{}), unsafe.Sizeof(sendQueue{}); d > 6*64 || ln > 3*64 {
		t.Errorf("a delivery has %d bytes and a line %d", d, ln)
	}
}
