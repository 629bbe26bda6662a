package forwarder

import (
	"context"

	"github.com/fingerpost/fingerpost/internal/admin/backup"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/diagnosis"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// offerManagement adds problems and backups to the management endpoint of a node that does not listen yet.
func offerManagement(n *dataplane.Node) {
	core, o := n.Core(), n.Options()
	var recent diagnosis.Recent
	finder := diagnosis.Register(core, n, func() []problem.Problem { return recent.Problems(n.Counters()) })
	finder.Log = o.Log
	n.Go(finder.Watch)
	n.Go(func(ctx context.Context) { recent.Watch(ctx, n.Counters) })

	backups := backup.NewService(backup.Router{
		Manifest: backup.Manifest{Router: o.Name, NodeID: o.ID, Release: o.Version},
		Table:    core.Table(),
	}, o.Log)
	core.Register(backups)
	n.Go(func(ctx context.Context) {
		<-ctx.Done()
		backups.Close()
	})
}
