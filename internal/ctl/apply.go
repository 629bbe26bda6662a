package ctl

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/textfile"
	"github.com/fingerpost/fingerpost/routetable"
)

// maxScriptLine bounds one line of an apply file; maxInput bounds any file that is read whole.
const (
	maxScriptLine = 1 << 20
	maxInput      = 64 << 20
)

func applyCommand(r *run) *cobra.Command {
	var o applyOptions
	c := &cobra.Command{
		Use:   "apply FILE",
		Short: "run a file of editing commands as one change",
		Args:  arguments(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, argv []string) error {
			r.progress.set("reading " + inputName(argv[0]))
			data, err := r.readInput(argv[0])
			if err != nil {
				return err
			}
			script, err := routetable.DecodeText(inputName(argv[0]), data)
			if err != nil {
				return usage("%v", err)
			}
			edits, lines, err := parseScript(inputName(argv[0]), script)
			if err != nil {
				return err
			}
			p := &pasteReader{run: r}
			defer p.close()
			var warnings []string
			for i, e := range edits {
				if err := p.read(c.Context(), e); statusOf(err) == exitUsage {
					return usage("%s: line %d: %v", inputName(argv[0]), lines[i], err)
				} else if err != nil {
					return err
				}
				warnings = append(warnings, e.pasted().Warnings()...)
			}
			ed, err := p.open(c.Context())
			if err != nil {
				return err
			}
			o.ifRevision = wantedRevision(c)
			r.progress.set("applying " + plural(len(edits), "edit"))
			x, err := ed.apply(c.Context(), edits, o)
			if err != nil {
				return atScriptLine(err, inputName(argv[0]), lines, o.ifRevision)
			}
			x.Warnings = append(x.Warnings, warnings...)
			return r.printResult(x)
		},
	}
	addIfRevision(c)
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "show what would change, and change nothing")
	return c
}

// readInput reads a file, or standard input for "-", and converts it to UTF-8.
func (r *run) readInput(name string) ([]byte, error) {
	in := r.env.Stdin
	if name != "-" {
		if err := checkRegular(name); err != nil {
			return nil, usage("%v", err)
		}
		f, err := os.Open(name)
		if err != nil {
			return nil, usage("%v", err)
		}
		defer f.Close()
		in = f
	}
	b, err := readAll(in, maxInput)
	if err != nil {
		return nil, usage("read %s: %v", inputName(name), err)
	}
	return textfile.Decode(b), nil
}

// readAll reads all input, and fails if it is longer than most bytes.
func readAll(in io.Reader, most int) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(in, int64(most)+1))
	if err == nil && len(b) > most {
		err = fmt.Errorf("more than %d MiB", most>>20)
	}
	return b, err
}

// checkRegular refuses a name that is not a regular file. Reading a pipe would block, and writing
// would replace it.
func checkRegular(name string) error {
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s: not a regular file: use - for standard input or output", name)
	}
	return nil
}

// atScriptLine names the line of the file whose edit was refused. The error of a single edit may have
// no number.
func atScriptLine(err error, name string, lines []int, ifRevision *uint64) error {
	f, ok := errors.AsType[*fault](err)
	if !ok {
		return err
	}
	number, reason := admin.RefusedOp(err)
	if refusal, ok := errors.AsType[*statusError](err); ok {
		revision, isKnown := whole(refusal.properties["revision"])
		if isKnown && ifRevision != nil && uint64(revision) != *ifRevision { // That concerns no line.
			return err
		}
		number = int(wholeOr(refusal.properties["op"], 0))
		reason = stringOf(refusal.properties, "opError")
	}
	if number == 0 && len(lines) == 1 {
		number = 1
		reason = f.text
	}
	if number < 1 || number > len(lines) {
		return err
	}
	return &fault{status: f.status, text: fmt.Sprintf("%s: line %d: %s", name, lines[number-1], oneLine(reason)), err: err}
}

// parseScript turns an apply file into edits, each with its line. An error names file and line.
func parseScript(name, script string) (edits []edit, at []int, err error) {
	lines := bufio.NewScanner(strings.NewReader(script))
	lines.Buffer(nil, maxScriptLine)
	parser := newEditParser()
	n := 1
	for ; lines.Scan(); n++ {
		words, quoted, err := splitLine(lines.Text())
		if err != nil {
			return nil, nil, usage("%s: line %d: %v", name, n, err)
		}
		if len(words) == 0 {
			continue
		}
		e, err := parser.parse(words)
		e.quoted = quoted
		if err == nil && e.dryRun {
			err = usage("--dry-run is for the whole file: routectl apply --dry-run")
		}
		if err != nil {
			return nil, nil, usage("%s: line %d: %v", name, n, err)
		}
		edits = append(edits, e)
		at = append(at, n)
	}
	if err := lines.Err(); errors.Is(err, bufio.ErrTooLong) {
		return nil, nil, usage("%s: line %d: longer than %d kB", name, n, maxScriptLine>>10)
	} else if err != nil {
		return nil, nil, usage("%s: %v", name, err)
	}
	return edits, at, nil
}

// editParser parses the lines of an apply file with the same cobra commands as the command line. It
// creates them once.
type editParser struct {
	commands []*cobra.Command
	got      edit
}

func newEditParser() *editParser {
	p := &editParser{}
	p.commands = editCommands(func(_ context.Context, e edit) error {
		p.got = e
		return nil
	})
	for _, c := range p.commands {
		c.SilenceErrors = true
		c.SilenceUsage = true
		c.SetOut(io.Discard)
		c.SetErr(io.Discard)
	}
	return p
}

// parse reads the words of one line.
func (p *editParser) parse(words []string) (edit, error) {
	i := slices.IndexFunc(p.commands, func(c *cobra.Command) bool { return c.Name() == words[0] })
	if i < 0 {
		return edit{}, usage("%q is not an editing command (add, insert, set, replace, replace-all, split, delete, delete-pattern, clear)", words[0])
	}
	c := p.commands[i]
	p.got = edit{}
	c.Flags().Visit(func(f *pflag.Flag) { // Reset the flags of the previous line.
		f.Value.Set(f.DefValue)
		f.Changed = false
	})
	c.SetArgs(words[1:])
	if err := c.Execute(); err != nil {
		return edit{}, err
	}
	if p.got.operation == "" { // --help
		return edit{}, usage("%s: not allowed in a file", strings.Join(words, " "))
	}
	return p.got, nil
}
