package ctl

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/move/guard"
)

const forceUsage = "go on even if that undoes a move or a retirement; messages may then be left behind"

// explainUndoneMove keeps the line breaks in a refusal of package guard, since its lines are meant
// to be pasted. It adds the connection flags to the commands in it. Any other error is returned as
// it is.
func explainUndoneMove(c *cobra.Command, err error) error {
	refusal, ok := errors.AsType[*statusError](err)
	if !ok || !strings.HasPrefix(refusal.text, guard.Headline) {
		return err
	}
	flags := repeatedFlags(c, func(name string) bool { return c.InheritedFlags().Lookup(name) != nil })
	headline, rest, _ := strings.Cut(refusal.text, "\n")
	f := &fault{status: exitNo, text: c.Name() + ": " + headline, err: err}
	for line := range strings.SplitSeq(rest, "\n") {
		if strings.HasPrefix(line, "  routectl ") && !strings.Contains(line, " --> ") {
			line += strings.TrimPrefix(guard.Command(flags...), "routectl")
		}
		f.details = append(f.details, cell(line))
	}
	if c.Flags().Lookup("force") != nil {
		f.details = append(f.details, "With --force, "+c.Name()+" goes on all the same, and messages may be left behind.")
	}
	return f
}
