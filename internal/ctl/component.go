package ctl

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/admin"
)

func componentCommand(r *run) *cobra.Command {
	c := &cobra.Command{
		Use:   "component",
		Short: "manage the deployments, environments and releases of components",
		Args:  arguments(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			return usage("component: give list, get, put, delete or release")
		},
	}
	c.AddCommand(componentListCommand(r), componentGetCommand(r), componentPutCommand(r), componentDeleteCommand(r), componentReleaseCommand(r))
	return c
}

// objectEdit is a change of component objects, as a command line gives it.
type objectEdit struct {
	put     string
	deletes []string
	dryRun  bool
}

func (x *objectEdit) flags(c *cobra.Command) {
	c.Flags().BoolVar(&x.dryRun, "dry-run", false, "show what would change, and change nothing")
	addIfRevision(c)
}

// objectResult is what an edit of objects did.
type objectResult struct {
	Revision uint64             `json:"revision"`
	Objects  []objectDifference `json:"objects"`
	Note     string             `json:"note,omitempty"`
	DryRun   bool               `json:"dryRun,omitempty"`
	Warnings []string           `json:"warnings"`
}

func (r *run) editObjects(c *cobra.Command, x *objectEdit) error {
	ctx := c.Context()
	t, err := r.router(ctx)
	if err != nil {
		return err
	}
	defer t.close()
	body := map[string]any{"put": x.put, "delete": x.deletes, "dryRun": x.dryRun, "ifRevision": wantedRevision(c)}
	a, err := t.do(ctx, call{operation: "EDIT-OBJECTS", kind: "object", name: "main", body: body})
	if hasStatus(err, admin.StatusNotImplemented) {
		return failure("the component broker is not enabled: set components.file in the router's configuration")
	} else if err != nil {
		return err
	}
	return r.printObjects(a.body, x.dryRun)
}

// printObjects prints the answer to an edit of objects.
func (r *run) printObjects(answer any, isDryRun bool) error {
	x := objectResult{DryRun: isDryRun, Warnings: []string{}}
	if err := decode(answer, &x); err != nil {
		return err
	}
	return r.print(x, x.draw)
}

func (x *objectResult) draw(p *printer) {
	for _, w := range x.Warnings {
		p.line("warning: " + cell(w))
	}
	for _, o := range x.Objects {
		p.line(cell(o.Name) + " " + o.Change)
	}
	if x.Note != "" {
		p.line(cell(x.Note))
	}
	switch {
	case x.DryRun:
		p.line(fmt.Sprintf("nothing was done: revision %d", x.Revision))
	default:
		p.line(fmt.Sprintf("revision %d", x.Revision))
	}
}

func componentPutCommand(r *run) *cobra.Command {
	var x objectEdit
	var file string
	c := &cobra.Command{
		Use:   "put -f FILE",
		Short: "add or replace the objects of a file, as one change",
		Args:  arguments(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) error {
			if file == "" {
				return usage("component put: give -f FILE")
			}
			text, err := r.readInput(file)
			if err != nil {
				return err
			}
			x.put = string(text)
			return r.editObjects(c, &x)
		},
	}
	c.Flags().StringVarP(&file, "from", "f", "", "`FILE` of objects; - is standard input")
	x.flags(c)
	return c
}

func componentDeleteCommand(r *run) *cobra.Command {
	var x objectEdit
	c := &cobra.Command{
		Use:   "delete KIND NAME...",
		Short: "delete objects that were put",
		Args:  arguments(cobra.MinimumNArgs(2)),
		RunE: func(c *cobra.Command, argv []string) error {
			for _, name := range argv[1:] {
				full, err := objects.ObjectName(argv[0], name)
				if err != nil {
					return usage("component delete: %v", err)
				}
				x.deletes = append(x.deletes, full)
			}
			return r.editObjects(c, &x)
		},
	}
	x.flags(c)
	return c
}

func componentReleaseCommand(r *run) *cobra.Command {
	var x objectEdit
	c := &cobra.Command{
		Use:   "release VIRTUAL-ENVIRONMENT APP=DEPLOYMENT[@VERSION]...",
		Short: "release deployments to a virtual environment, as one change",
		Args:  arguments(cobra.MinimumNArgs(2)),
		RunE: func(c *cobra.Command, argv []string) error {
			apps := map[string]any{}
			for _, one := range argv[1:] {
				app, deployment, ok := strings.Cut(one, "=")
				if !ok || app == "" {
					return usage("component release: %q: give APP=DEPLOYMENT", one)
				}
				release := map[string]any{}
				deployment, version, _ := strings.Cut(deployment, "@")
				if deployment != "" {
					release["appDeployment"] = deployment
				}
				if version != "" {
					release["version"] = version
				}
				apps[app] = release
			}
			text, err := yaml.Marshal(map[string]any{"releases": map[string]any{argv[0]: apps}})
			if err != nil {
				return err
			}
			x.put = string(text)
			return r.editObjects(c, &x)
		},
	}
	x.flags(c)
	return c
}

// heldObject is an object of the component broker.
type heldObject struct {
	Kind    string `json:"kind"`
	Name    string `json:"name"`
	Origin  string `json:"origin"`
	Over    bool   `json:"over,omitempty"`    // an operator's object that overrides the file's
	Problem string `json:"problem,omitempty"` // why the object is not in force
	State   string `json:"state,omitempty"`   // set only for a release
	Text    string `json:"text,omitempty"`
}

func (r *run) objects(ctx context.Context) ([]heldObject, error) {
	entities, err := r.queryOnce(ctx, "object")
	if err != nil {
		return nil, err
	}
	list := []heldObject{}
	for _, e := range entities {
		list = append(list, heldObject{e.text("kind"), e.text("object"), e.text("origin"), e["over"] == true, e.text("problem"), e.text("state"), e.text("text")})
	}
	return list, nil
}

func componentListCommand(r *run) *cobra.Command {
	return &cobra.Command{
		Use:   "list [KIND]",
		Short: "list the objects",
		Args:  arguments(cobra.MaximumNArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
			kind := ""
			if len(argv) > 0 {
				full, err := objects.ObjectName(argv[0], "x")
				if err != nil {
					return usage("component list: %v", err)
				}
				kind, _, _ = strings.Cut(full, "/")
			}
			all, err := r.objects(c.Context())
			if err != nil {
				return err
			}
			list := []heldObject{}
			for _, o := range all {
				if kind == "" || o.Kind == kind {
					o.Text = ""
					list = append(list, o)
				}
			}
			return r.print(list, func(p *printer) { drawObjects(p, list) })
		},
	}
}

func drawObjects(p *printer, list []heldObject) {
	if len(list) == 0 {
		p.line("none")
		return
	}
	p.columns("KIND", "NAME", "ORIGIN", "STATE")
	for _, o := range list {
		state := o.State
		switch {
		case o.Problem != "":
			state = "ignored: " + o.Problem
		case o.Over && state == "":
			state = "overrides the file"
		}
		p.columns(o.Kind, o.Name, o.Origin, state)
	}
}

func componentGetCommand(r *run) *cobra.Command {
	return &cobra.Command{
		Use:   "get KIND NAME",
		Short: "print an object",
		Args:  arguments(cobra.ExactArgs(2)),
		RunE: func(c *cobra.Command, argv []string) error {
			full, err := objects.ObjectName(argv[0], argv[1])
			if err != nil {
				return usage("component get: %v", err)
			}
			all, err := r.objects(c.Context())
			if err != nil {
				return err
			}
			for _, o := range all {
				if o.Kind+"/"+o.Name == full {
					part, err := objects.Part(full, o.Text)
					if err != nil {
						return failure("%s: %v", full, err)
					}
					return r.print(o, func(p *printer) {
						p.lines("", part)
					})
				}
			}
			return failure("there is no %s", full)
		},
	}
}
