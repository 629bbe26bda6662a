package load

import (
	"errors"
	"reflect"
	"testing"
)

func TestAlternateReversesEverySecondRound(t *testing.T) {
	calls := 0
	turn := func() (int, error) { calls++; return calls, nil }
	got, err := Alternate(3, turn, turn)
	if want := [][]int{{1, 4, 5}, {2, 3, 6}}; err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	failure := errors.New("failed")
	if _, err := Alternate(3, func() (int, error) { return 0, failure }, turn); err != failure || calls != 6 {
		t.Errorf("got %v after %d calls; want the failure and no further turn", err, calls)
	}
}

func TestJudge(t *testing.T) {
	for name, c := range map[string]struct {
		goal goal
		lost uint64
		want string
	}{
		"a slow yardstick does not loosen a goal": {goal: goal{value: 2},
			want: "| CPU | 3.00 µs | 2.00 µs – 8.00 µs | ≤ 2.00 µs | **missed**, relay: 4.00 µs |"},
		"a ratio is taken round by round": {goal: goal{ratio: 1.5}, lost: 2,
			want: "| CPU, relative to relay | 1.00 × | 0.50 × – 1.50 × | ≤ 1.50 × | held, relay: 4.00 µs, 2 copies lost |"},
		"an unlimited ratio is reported": {goal: unlimited,
			want: "| CPU, relative to relay | 1.00 × | 0.50 × – 1.50 × | none | reported, relay: 4.00 µs |"},
		"a comparison without a goal has no row": {},
	} {
		v, ok := Comparison{
			What: "CPU", Unit: "µs", Values: []float64{2, 8, 3}, Lost: c.lost, goal: c.goal,
			Yardstick: "relay", YardstickValues: []float64{4, 8, 2},
		}.Judge()
		if ok != (c.want != "") || ok && v.Markdown() != c.want {
			t.Errorf("%s: got %v, %s", name, ok, v.Markdown())
		}
	}
}
