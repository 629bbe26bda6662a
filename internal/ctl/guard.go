package ctl

import (
	"errors"
	"slices"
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
	if !ok || refusal.body["undoesMove"] != true {
		return err
	}
	flags := repeatedFlags(c, func(name string) bool { return c.InheritedFlags().Lookup(name) != nil })
	f := &fault{status: exitNo, text: c.Name() + ": " + stringOf(refusal.body, "reason"), err: err}
	for line := range strings.SplitSeq(stringOf(refusal.body, "advice"), "\n") {
		if slices.Contains(plainList(refusal.body["commands"]), any(strings.TrimSpace(line))) {
			line += strings.TrimPrefix(guard.Command(flags...), "routectl")
		}
		f.details = append(f.details, cell(line))
	}
	if c.Flags().Lookup("force") != nil {
		f.details = append(f.details, "With --force, "+c.Name()+" goes on all the same, and messages may be left behind.")
	}
	return f
}
