package cluster

import (
	"slices"
	"testing"
)

func TestAStoppingMemberIsOneWarning(t *testing.T) {
	reports := []Report{
		{Peer: Peer{Name: "a"}, Status: Status{Warning: "its events link to c is missing, so they do not meet: refused; its disk is slow"}},
		{Peer: Peer{Name: "b"}, Status: Status{Warning: "its mesh link to c is missing, so they do not meet: refused"}},
		{Peer: Peer{Name: "c"}, Status: Status{Warning: "its events link to a is missing, so they do not meet: not open"}, Routing: &Routing{IsStopping: true}},
	}
	explainStopping(reports)
	got := []string{reports[0].Warning, reports[1].Warning, reports[2].Warning}
	if want := []string{"its disk is slow", "", "it is shutting down"}; !slices.Equal(got, want) {
		t.Errorf("got the warnings %q, want %q", got, want)
	}
}
