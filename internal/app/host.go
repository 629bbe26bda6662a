package app

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/diagnosis"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// watchHost logs invalid certificates, and checks the state directory. It repeats that until ctx ends.
func (a *App) watchHost(ctx context.Context) {
	tick := time.NewTicker(diagnosis.SampleEvery)
	defer tick.Stop()
	var logged []problem.Problem
	for {
		if found := certificateProblems(a.certificates(), time.Now()); !reflect.DeepEqual(found, logged) {
			warnOfCertificates(a.log, found)
			logged = found
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		a.disk.checkLoss()
		a.disk.checkRecovery()
	}
}

func (a *App) watchedCounters() map[string]uint64 {
	all := a.counters()
	maps.Copy(all, a.events.Counters())
	return all
}

// hostProblems lists the problems of certificates, of the disk, and of the last minute.
func (a *App) hostProblems() []problem.Problem {
	all := slices.Concat(certificateProblems(a.certificates(), time.Now()), a.disk.problems(), a.unusedTables(), a.recent.Problems(a.watchedCounters()))
	if a.unstored != nil {
		all = append(all, *a.unstored)
	}
	return all
}
