package app

import (
	"context"
	"slices"

	"github.com/fingerpost/fingerpost/internal/adapter/memberlinks"
)

// linkMembers links the mesh and the event router to their counterparts at the other members.
// Events need no configuration, so they are always linked.
func (a *App) linkMembers(name string) {
	c := &a.config
	protocols := []memberlinks.Protocol{{Name: "events", IsWanted: true, Serve: a.events.ServeMember, IsLinked: a.events.IsLinked}}
	if !c.Mesh.Server {
		hasRembus := len(c.Mesh.Peers) > 0 || slices.ContainsFunc(c.listenerURLs(), isRembus)
		protocols = append(protocols, memberlinks.Protocol{
			Name:     "mesh",
			IsWanted: hasRembus,
			Serve:    a.mesh.ServeMember,
			IsLinked: a.mesh.IsLinked,
		})
	}
	setNodes := func(ids []string) {
		a.events.SetMembers(ids)
		a.mesh.SetMembers(ids)
	}
	a.links = memberlinks.New(memberlinks.Options{Self: name, Protocols: protocols, SetNodes: setNodes})
	a.node.SetMemberStreams(a.links)
}

// awaitMemberLinks lets clients and the mesh's other neighbours in once the members are linked.
func (a *App) awaitMemberLinks(ctx context.Context) {
	a.links.AwaitStart(ctx, a.node)
	a.mesh.NoteMembersLinked()
	a.hasLinks.Store(true)
}
