package main

import "testing"

func TestCounts(t *testing.T) {
	a := &application{sent: 7, missing: map[int64]bool{}}
	for _, number := range []int64{0, 3, 1, 1, 3, 4} {
		a.noteArrival(number)
	}
	if got, want := a.count().String(), "sent 7, received 4, waiting 2, lost 1, repeated 2"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
