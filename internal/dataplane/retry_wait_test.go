package dataplane

import (
	"slices"
	"testing"
)

// A message that has lost its claim to a topic is dropped as a repeat at its second lookup.
func TestAMessageThatWaitsAgainKeepsItsRecordsWhenItsFormerDeliveryIsReused(t *testing.T) {
	own, other := arrivalKey{name: 1}, arrivalKey{name: 2}
	var former, waiting Message
	former.ensureExtras().mesh.claimed = append(former.ensureExtras().mesh.claimed, own)
	former.ensureExtras().mesh.served = append(former.ensureExtras().mesh.served, own)
	waiting.share(&former)

	former.reset()
	former.ensureExtras().mesh.claimed = append(former.ensureExtras().mesh.claimed, other)
	former.ensureExtras().mesh.served = append(former.ensureExtras().mesh.served, other)

	want := []arrivalKey{own}
	if got := waiting.extras().mesh; !slices.Equal(got.claimed, want) || !slices.Equal(got.served, want) {
		t.Errorf("it has claimed %v and served %v, want %v for both", got.claimed, got.served, want)
	}
}
