package ctl

import (
	"errors"
	"io/fs"
	"syscall"

	"github.com/spf13/cobra"
)

func stateCommand(r *run) *cobra.Command {
	c := &cobra.Command{
		Use:   "state check|repair DIR",
		Short: "check or repair a router's state directory",
		Args:  arguments(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			return usage("state: give check DIR or repair DIR")
		},
	}
	c.AddCommand(
		&cobra.Command{
			Use:   "check DIR",
			Short: "check a state directory for damage",
			Args:  arguments(cobra.ExactArgs(1)),
			RunE:  func(_ *cobra.Command, argv []string) error { return r.state(stateDirectory{path: argv[0]}) },
		},
		&cobra.Command{
			Use:   "repair DIR",
			Short: "make a damaged state directory usable",
			Args:  arguments(cobra.ExactArgs(1)),
			RunE: func(_ *cobra.Command, argv []string) error {
				return r.state(stateDirectory{path: argv[0], repairs: true})
			},
		},
	)
	return c
}

// stateView is a report on a state directory, as it is printed.
type stateView struct {
	Directory string      `json:"directory"`
	OK        bool        `json:"ok"`
	InUse     bool        `json:"in-use"`
	Files     []stateFile `json:"files"`
	Done      []string    `json:"done,omitempty"`
}

type stateFile struct {
	Name    string `json:"name"`
	Kind    string `json:"kind"`
	Bytes   int64  `json:"bytes"`
	Entries int    `json:"entries"`
	First   uint64 `json:"first-generation,omitempty"`
	Last    uint64 `json:"last-generation,omitempty"`
	Problem string `json:"problem,omitempty"`
	Note    string `json:"note,omitempty"`
}

// state checks or repairs a directory, and prints the report.
func (r *run) state(dir stateDirectory) error {
	if r.file != "" {
		return usage("state: --file is a table file; the state directory is an argument")
	}
	x, err := dir.visitJournal(".")
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return usage("%s: no such directory", dir.path)
	case errors.Is(err, syscall.ENOTDIR):
		return usage("%s: not a directory", dir.path)
	case err != nil:
		return failure("%v", err)
	}
	failed := dir.visitParts(x) // The report is printed even so, since it says what has been repaired.
	v := stateView{Directory: x.Dir, OK: x.OK, InUse: x.Held, Files: []stateFile{}, Done: x.Done}
	for _, f := range x.Files {
		v.Files = append(v.Files, stateFile{
			Name: f.Name, Kind: f.Kind, Bytes: f.Bytes, Entries: f.Entries, First: f.First, Last: f.Last, Problem: f.Problem, Note: f.Note,
		})
	}
	err = r.print(v, func(p *printer) {
		p.lines("", x.String())
	})
	if failed != nil {
		return failure("%v", failed)
	}
	if err == nil && !x.OK {
		return silentNo
	}
	return err
}
