package admin

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/move/guard"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/problem"
	"github.com/fingerpost/fingerpost/routetable"
)

// This file has what STORE leaves out, and the part of a load that stays with one member of a cluster.

// SetPrivateTopics tells STORE how to list the private topics, which a table file cannot hold.
func SetPrivateTopics(c *Core, list func() []string) { c.privateTopics.Store(&list) }

// omissions returns a sentence for each kind of thing that the router has and its stored table lacks.
// files are the origins of the watched files that were left out.
func (c *Core) omissions(caller Caller, s *routetable.Snapshot, files []string) (sentences []string) {
	for _, origin := range files {
		sentences = append(sentences, "the routes of "+origin+" are left out: in a cluster a watched file is each member's own")
	}
	if guard.Of(s).IsUnderWay() {
		sentences = append(sentences,
			"a move or a retirement is under way, and a load of its temporary routes would begin it again: store again when it has ended")
	}
	byKind := map[string][]string{}
	for object := range s.Objects() {
		if name, ok := strings.CutPrefix(object, guard.SourcePrefix); ok {
			byKind["sources"] = append(byKind["sources"], name)
		} else if hop, ok := strings.CutPrefix(object, pick.DrainPrefix); ok {
			byKind["drains"] = append(byKind["drains"], hop)
		} else {
			byKind["component objects"] = append(byKind["component objects"], object)
		}
	}
	if list := c.privateTopics.Load(); list != nil {
		byKind["private topics"] = (*list)()
	}
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		if len(byKind[kind]) == 0 {
			continue
		}
		which := clip(problem.ListFirst(byKind[kind], 10))
		if caller.masksLogins() { // Not everybody may know the name of a private topic.
			which = fmt.Sprint(len(byKind[kind]))
		}
		sentences = append(sentences, fmt.Sprintf("a table file cannot hold the router's %s (%s): routectl backup has them", kind, which))
	}
	return sentences
}

// restore adds the learned routes of a stored file to the router's own table.
type restore struct{ file *routetable.File }

func (restore) operation() string { return "RESTORE" }
func (restore) role() access.Role { return access.RoleNone }

func (c restore) plan(s *routetable.Snapshot) ([]routetable.Op, error) {
	return s.RestoreOps(c.file), nil
}

// changeByLoad is like change, for an apply whose only command is a load. A cluster shares only the
// file's configured routes. The learned routes are then restored at this member, as a second
// change.
func (c *Core) changeByLoad(caller Caller, apply Apply, dryRun bool, warnings fileWarnings) (answer, error) {
	if c.log == nil {
		return c.change(caller, apply, dryRun, warnings)
	}
	load := apply.Commands[0].(Load)
	own := c.table.Snapshot()
	whole := caller.Scope.Unmask(load.File, own)
	load.File = own.ConfiguredPart(whole, routetable.OriginOperator)
	apply.Commands = []Command{load}
	for _, x := range c.watchedDifferences(whole, load.File) {
		what := "the line is skipped, though its columns differ: the route is from " + x.Before.Origin + ", so edit that file"
		warnings.first = append(warnings.first, routetable.Warning{Pattern: x.After.Pattern, Address: x.After.Address, What: what})
	}
	a, err := c.change(caller, apply, dryRun, warnings)
	ops := own.RestoreOps(whole)
	if err != nil || caller.Scope != nil || len(ops) == 0 {
		return a, err
	}
	body := a.body.(map[string]any)
	if !dryRun {
		if _, err := c.Do(caller.WithoutRights(), restore{whole}); err != nil {
			addWarnings(body, "the file's learned routes were not restored: "+err.Error())
			return a, nil
		}
	}
	body["added"] = body["added"].(uint64) + uint64(len(ops))
	body["note"] = "the learned routes are this member's alone"
	return a, nil
}

// watchedDifferences returns the routes of whole that a cluster does not share because a watched
// file has them, and whose columns differ from that file's. shared is the configured part of whole.
func (c *Core) watchedDifferences(whole, shared *routetable.File) (list []routetable.Difference) {
	if c.log == nil || shared == whole {
		return nil
	}
	s := c.table.Snapshot()
	for r := range whole.All() {
		watched := s.Find(r.Pattern, r.Address, "file:")
		if watched == nil || s.Find(r.Pattern, r.Address, routetable.OriginOperator) != nil {
			continue
		}
		if !slices.Equal(routetable.FormatColumns(watched), routetable.FormatColumns(r)) {
			list = append(list, routetable.Difference{Before: watched, After: new(*r)})
		}
	}
	return list
}
