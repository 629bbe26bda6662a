package ctl

import (
	"errors"
	"io/fs"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/owner"
	"github.com/fingerpost/fingerpost/internal/base/store/journal"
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
			RunE:  func(_ *cobra.Command, argv []string) error { return r.state(argv[0], journal.Check) },
		},
		&cobra.Command{
			Use:   "repair DIR",
			Short: "make a damaged state directory usable",
			Args:  arguments(cobra.ExactArgs(1)),
			RunE:  func(_ *cobra.Command, argv []string) error { return r.state(argv[0], repairState) },
		},
	)
	return c
}

// repairState repairs a directory, and keeps its files owned by the directory's owner.
func repairState(dir string, v journal.Values) (report *journal.Report, err error) {
	err = owner.Within(dir, func() (err error) {
		report, err = journal.Repair(dir, v)
		return err
	})
	return report, err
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

// state checks or repairs a directory with look, and prints the report.
func (r *run) state(dir string, look func(dir string, v journal.Values) (*journal.Report, error)) error {
	if r.file != "" {
		return usage("state: --file is a table file; the state directory is an argument")
	}
	x, err := look(dir, journal.Values{admin.NodeValue: func(value []byte) error {
		_, err := admin.ParseNodeID(value)
		return err
	}})
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return usage("%s: no such directory", dir)
	case errors.Is(err, syscall.ENOTDIR):
		return usage("%s: not a directory", dir)
	case err != nil:
		return failure("%v", err)
	}
	v := stateView{Directory: x.Dir, OK: x.OK, InUse: x.Held, Files: []stateFile{}, Done: x.Done}
	for _, f := range x.Files {
		v.Files = append(v.Files, stateFile{
			Name: f.Name, Kind: f.Kind, Bytes: f.Bytes, Entries: f.Entries, First: f.First, Last: f.Last, Problem: f.Problem, Note: f.Note,
		})
	}
	err = r.print(v, func(p *printer) {
		for line := range strings.Lines(x.String()) {
			p.line(strings.TrimSuffix(line, "\n"))
		}
	})
	if err == nil && !x.OK {
		return silentNo
	}
	return err
}
