package components

import (
	"strings"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/admin"
)

// objectEntity serves the objects at the management endpoint: viewers read entities of the type
// object, and EDIT-OBJECTS changes them.
type objectEntity struct{ broker *Broker }

const editObjects = "EDIT-OBJECTS"

func (objectEntity) Type() string { return "object" }

func (objectEntity) Attributes() []string {
	return []string{"kind", "object", "origin", "over", "text", "problem", "state"}
}

func (objectEntity) Operations() []string { return []string{editObjects} }

func (x objectEntity) List() []admin.Entity {
	list := []admin.Entity{}
	for _, o := range x.broker.Objects() {
		kind, name, _ := strings.Cut(o.Name, "/")
		list = append(list, admin.Entity{
			"name": o.Name, "identity": "object/" + o.Name, "kind": kind, "object": name, "origin": o.Origin, "over": o.Over, "text": o.Text, "problem": o.Why, "state": o.State,
		})
	}
	return list
}

// OnlyReads implements admin.Reader.
func (objectEntity) OnlyReads(a admin.Arguments) bool {
	dryRun, _ := a.Flag("dryRun")
	return dryRun
}

func (x objectEntity) Operate(caller admin.Caller, operation string, a admin.Arguments) (map[string]any, error) {
	var e Edit
	for name := range a {
		switch name {
		case "put", "delete", "ifRevision", "dryRun":
		default:
			return nil, admin.Refuse(admin.StatusBadRequest, "%s: there is no argument %q", operation, name)
		}
	}
	var err error
	if e.Put, err = a.Text("put"); err == nil {
		e.DryRun, err = a.Flag("dryRun")
	}
	if err != nil {
		return nil, err
	}
	if e.IfRevision, err = a.IfRevision(); err != nil {
		return nil, err
	}
	if e.Delete, err = a.Texts("delete"); err != nil {
		return nil, err
	}
	for i, name := range e.Delete {
		kind, rest, _ := strings.Cut(name, "/")
		if e.Delete[i], err = objects.ObjectName(kind, rest); err != nil {
			return nil, admin.Refuse(admin.StatusBadRequest, "delete: %v", err)
		}
	}
	done, err := x.broker.Edit(caller, e)
	if err != nil {
		return nil, err
	}
	warnings := []any{}
	for _, p := range done.Warnings {
		warnings = append(warnings, p.Summary())
	}
	return map[string]any{
		"revision": done.Revision, "generation": done.Generation, "objects": admin.ObjectMaps(done.Objects),
		"added": uint64(len(done.Added)), "removed": uint64(len(done.Removed)), "note": done.Note, "warnings": warnings,
	}, nil
}
