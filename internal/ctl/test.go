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
		Use:   "test FILE",
		Short: "check the expect list of a table file",
		Args:  arguments(cobra.MaximumNArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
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
			v := tested{File: name, Expectations: len(f.Expect), Failures: []testFailure{}}
			for _, x := range routetable.CheckExpect(t.Snapshot(), f.Expect) {
				v.Failures = append(v.Failures, testFailure{
					Line: x.Expect.Line, Address: x.Expect.Address, Expected: maskLogins(x.Expect.Hops), Got: maskLogins(x.Got), What: x.Msg,
				})
			}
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

// maskLogins returns the hops without their logins, because the output of a test ends up in the logs
// of CI. The result is not nil.
func maskLogins(hops []string) []string {
	masked := make([]string, len(hops))
	for i, hop := range hops {
		masked[i] = routetable.MaskUserinfo(hop)
	}
	return masked
}

func drawTested(p *printer, v tested) {
	for _, x := range v.Failures {
		where := v.File
		if x.Line > 0 {
			where = fmt.Sprintf("%s:%d", v.File, x.Line)
		}
		p.line(fmt.Sprintf("%s: %q: got %s, expected %s", where, x.Address, hopList(x.Got), hopList(x.Expected)))
	}
	if v.Expectations == 0 {
		p.line("nothing to test: the file has no expect list")
		return
	}
	verb := "hold"
	if v.Expectations == 1 {
		verb = "holds"
	}
	p.line(fmt.Sprintf("%d of %s %s", v.Expectations-len(v.Failures), plural(v.Expectations, "expectation"), verb))
}

func hopList(hops []string) string {
	if len(hops) == 0 {
		return "no hop"
	}
	return strings.Join(hops, " ")
}

// openTable reads a table file for a command that needs no router. A fault in the file is a usage
// error, because these commands use the exit status 1 for their findings.
func (r *run) openTable(name string) (*routetable.File, *routetable.Table, error) {
	f, err := r.readTable(name)
	if _, ok := errors.AsType[*routetable.FileError](err); ok {
		return nil, nil, usage("%v", err)
	}
	if err != nil {
		return nil, nil, err
	}
	t := routetable.New()
	if _, err := t.LoadFile(t.Snapshot().ConfiguredPart(f, routetable.OriginOperator), routetable.LoadReplace); err != nil {
		return nil, nil, usage("%s: %v", inputName(name), err)
	}
	return f, t, nil
}
