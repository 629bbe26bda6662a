package ctl

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/routetable"
)

func testCommand(r *run) *cobra.Command {
	return &cobra.Command{
		Use:   "test FILE | FILE=URL...",
		Short: "check the expect list of a table file",
		RunE: func(c *cobra.Command, argv []string) error {
			if namesNetwork(argv) {
				return r.testNetwork(c.Context(), argv)
			}
			name := r.file
			if len(argv) > 0 {
				name = argv[0]
			}
			if name == "" {
				return usage("test: give FILE, or --file TABLE")
			}
			f, t, err := r.openTable(name)
			if err != nil {
				return err
			}
			r.printNotices(name, f)
			if r.file != "" && r.file != name {
				if _, t, err = r.openTable(r.file); err != nil {
					return err
				}
			}
			v := testedOf(name, f, routetable.CheckExpect(t.Snapshot(), f.Expect))
			if err := r.print(v, func(p *printer) { drawTested(p, v) }); err != nil {
				return err
			}
			if len(v.Failures) > 0 {
				return silentNo
			}
			return nil
		},
	}
}

// tested is what a run of an expect list found.
type tested struct {
	File         string        `json:"file"`
	Router       string        `json:"router,omitempty"`
	Expectations int           `json:"expectations"`
	Failures     []testFailure `json:"failures"`
}

type testFailure struct {
	Line     int      `json:"line,omitempty"`
	Address  string   `json:"address"`
	Expected []string `json:"expected"`
	Got      []string `json:"got"`
	What     string   `json:"what,omitempty"`
}

func testedOf(name string, f *routetable.File, failures []routetable.ExpectFailure) tested {
	v := tested{File: name, Expectations: len(f.Expect), Failures: []testFailure{}}
	for _, x := range failures {
		v.Failures = append(v.Failures, testFailure{
			Line: x.Expect.Line, Address: x.Expect.Address, Expected: maskLogins(x.Expect.Hops), Got: maskLogins(x.Got), What: x.Msg,
		})
	}
	return v
}

// maskLogins returns the hops without their logins, because the output of a test ends up in the logs
// of CI. The result is not nil.
func maskLogins(hops []string) []string {
	masked := make([]string, len(hops))
	for i, hop := range hops {
		masked[i] = routetable.MaskUserinfo(hop)
	}
	return masked
}

func drawTested(p *printer, files ...tested) {
	total, failed := 0, 0
	for _, v := range files {
		total += v.Expectations
		failed += len(v.Failures)
		for _, x := range v.Failures {
			where := v.File
			if x.Line > 0 {
				where = fmt.Sprintf("%s:%d", v.File, x.Line)
			}
			if v.Router != "" {
				where += ": at " + v.Router
			}
			p.line(fmt.Sprintf("%s: %q: got %s, expected %s", where, x.Address, hopList(x.Got), hopList(x.Expected)))
		}
	}
	switch {
	case total == 0 && len(files) > 1:
		p.line("no file has an expect list")
	case total == 0:
		p.line("nothing to test: the file has no expect list")
	case total == 1:
		p.line(fmt.Sprintf("%d of 1 expectation holds", total-failed))
	default:
		p.line(fmt.Sprintf("%d of %d expectations hold", total-failed, total))
	}
}

func hopList(hops []string) string {
	if len(hops) == 0 {
		return "no hop"
	}
	return cell(strings.Join(hops, " "))
}

// openTable reads a table file for a command that needs no router. A fault in the file is a usage
// error, because these commands use the exit status 1 for their findings.
func (r *run) openTable(name string) (*routetable.File, *routetable.Table, error) {
	t := routetable.New()
	f, err := r.loadTable(name, t, routetable.LoadReplace)
	return f, t, err
}

// loadTable is openTable for an existing table.
func (r *run) loadTable(name string, t *routetable.Table, mode routetable.LoadMode) (*routetable.File, error) {
	f, err := r.readTable(name)
	if _, ok := errors.AsType[*routetable.FileError](err); ok {
		return nil, usage("%v", err)
	}
	if err != nil {
		return nil, err
	}
	if _, err := t.LoadFile(t.Snapshot().ConfiguredPart(f, routetable.OriginOperator), mode); err != nil {
		return nil, usage("%s: %v", inputName(name), err)
	}
	return f, nil
}
