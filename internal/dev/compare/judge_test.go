package main

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/compare/workload"
)

type results []workload.Counts

// play returns the results in turn, and then again.
func (r results) play() playFunc {
	calls := 0
	return func() (workload.Counts, error) {
		calls++
		return r[(calls-1)%len(r)], nil
	}
}

func TestJudge(t *testing.T) {
	intended := []difference{{
		line:     "Failures become doubles.",
		measures: []string{lost, doubled},
		applies:  func(_ workload.Workload, tree, release workload.Counts) bool { return tree.Doubled <= release.Failed },
	}}
	for name, tc := range map[string]struct {
		tree, release results
		worse         []string
		rounds        int
	}{
		"equal sides play once":              {results{{Lost: 50}}, results{{Lost: 50}}, nil, 1},
		"one more lost job is worse":         {results{{Lost: 51}}, results{{Lost: 50}}, []string{lost}, rounds},
		"a dropped job pays for no lost one": {results{{Lost: 1}}, results{{Dropped: 50}}, []string{lost}, rounds},
		"nothing excuses a lost job":         {results{{Lost: 9}}, results{{Dropped: 9, Failed: 9}}, []string{lost}, rounds},
		"a few more are not clear":           {results{{Dropped: 3, Attempts: 120}}, results{{Attempts: 100}}, nil, 1},
		"a milder fate is not worse":         {results{{Failed: 50}}, results{{Lost: 50}}, nil, 1},
		"a graver fate is worse":             {results{{Stranded: 50}}, results{{Failed: 50}}, []string{stranded}, rounds},
		"a gain pays for no other loss":      {results{{Reordered: 9}}, results{{Lost: 50}}, []string{reordered}, rounds},
		"one good round clears the tree":     {results{{Failed: 50}, {Failed: 50}, {}}, results{{}}, nil, 3},
		"a race in the release is noise":     {results{{Failed: 50}}, results{{}, {Failed: 50}}, nil, 2},
		"an intended difference":             {results{{Doubled: 9}}, results{{Failed: 9}}, nil, 1},
		"more than is intended":              {results{{Doubled: 20}}, results{{Failed: 9}}, []string{doubled}, rounds},
		"it covers only its measures":        {results{{Doubled: 9, Attempts: 9}}, results{{Failed: 9}}, []string{attempts}, rounds},
	} {
		v, err := judge(workload.Workload{}, intended, tc.tree.play(), tc.release.play())
		if err != nil || !slices.Equal(v.worse, tc.worse) || v.rounds != tc.rounds {
			t.Errorf("%s: got %q after %d rounds and error %v, want %q after %d", name, v.worse, v.rounds, err, tc.worse, tc.rounds)
		}
	}
}

func TestIntendedDifferencesAreNarrow(t *testing.T) {
	type counts = workload.Counts
	unsettled := []workload.Sender{{Jobs: 40}, {Jobs: 40}}
	running := workload.Workload{Path: workload.Router, Senders: unsettled, Workers: workload.Workers{Count: 1}}
	stopped := running
	stopped.Events = []workload.Event{{Kind: workload.Stop}}
	for name, tc := range map[string]struct {
		workload      workload.Workload
		tree, release counts
		worse         []string
	}{
		"a stop meets a longer backlog":     {stopped, counts{Dropped: 9, Failed: 20}, counts{Failed: 40}, nil},
		"without a stop nothing is excused": {running, counts{Dropped: 9, Failed: 20}, counts{Failed: 40}, []string{dropped, stranded}},
		"but not if fewer jobs are done":    {stopped, counts{Dropped: 9, Failed: 35}, counts{Failed: 40}, []string{dropped, stranded}},
	} {
		v, err := judge(tc.workload, differences, results{tc.tree}.play(), results{tc.release}.play())
		if err != nil || !slices.Equal(v.worse, tc.worse) {
			t.Errorf("%s: got %q and error %v, want %q", name, v.worse, err, tc.worse)
		}
	}
}

func TestAPlayerWithoutAResultIsAnError(t *testing.T) {
	crash := errors.New("crashed")
	_, err := judge(workload.Workload{}, nil, func() (workload.Counts, error) { return workload.Counts{}, crash }, results{{}}.play())
	if err != crash {
		t.Errorf("judge: got %v, want the player's error %v", err, crash)
	}
}

func TestEachIntendedDifferenceIsAnnounced(t *testing.T) {
	notes, err := readNotes(filepath.Join("..", "..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range differences {
		if strings.Count(notes, d.line) != 1 {
			t.Errorf("upgrading.md and the changelog do not have %q once: mend the entry, or delete it", d.line)
		}
	}
	if got := intendedBetween("", notes); len(got) != len(differences) {
		t.Errorf("%d of %d differences hold against a release that announces none", len(got), len(differences))
	}
	if got := intendedBetween(notes, notes); len(got) > 0 {
		t.Errorf("%q holds between equal sides", got[0].line)
	}
}
