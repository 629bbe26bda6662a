package forwarder

import "testing"

// A buffer that is not used again makes a message cost several times as much.
func TestWhatPartsGrowToIsUsedAgain(t *testing.T) {
	for _, frame := range []int{448, 16 << 10, 64<<10 - 64} {
		parts := make([]byte, 0, 2*frame)
		for len(parts) <= streamFrom {
			parts = append(parts, make([]byte, frame)...)
		}
		if cap(parts) > maxBigBuffer {
			t.Errorf("frames of %d bytes: a buffer of %d, of which %d are kept", frame, cap(parts), maxBigBuffer)
		}
	}
}
