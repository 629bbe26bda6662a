package ctl

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/routetable"
)

func traceCommand(r *run) *cobra.Command {
	var count int
	var only admin.TraceFilter
	c := &cobra.Command{
		Use:   "trace PATTERN",
		Short: "print what becomes of each message whose address matches a pattern",
		Args:  arguments(cobra.ExactArgs(1)),
		RunE:  func(c *cobra.Command, argv []string) error { return r.trace(c.Context(), argv[0], count, only) },
	}
	c.Flags().IntVar(&count, "count", 0, "stop after this many `messages`; 0 is until Ctrl-C")
	c.Flags().BoolVar(&only.Failures, "failures", false, "print only the messages that were not accepted, or that have such a copy")
	return c
}

func (r *run) trace(ctx context.Context, pattern string, count int, only admin.TraceFilter) error {
	switch err := routetable.ValidatePattern(pattern); {
	case r.file != "":
		return errNeedsRouter()
	case count < 0:
		return usage("trace: --count is %d: give a number of messages, or 0 for no limit", count)
	case err != nil:
		return usage("trace: %v", err)
	}
	m, err := r.manager(ctx)
	if err != nil {
		return err
	}
	defer m.close()
	if _, err := (&remote{caller: m}).ask(ctx, "TRACE", map[string]any{"pattern": pattern, "failures": only.Failures}); err != nil {
		return err
	}
	fmt.Fprintf(r.env.Stderr, "tracing %s\n", cell(pattern))
	out := r.stream()
	printed := 0
	for {
		msg, err := m.receive(ctx)
		if errors.Is(ctx.Err(), context.Canceled) {
			return nil
		}
		if err != nil {
			return err
		}
		var batch admin.TraceBatch
		if err := json.Unmarshal(msg.GetData(), &batch); err != nil {
			return unreachable("malformed trace message: %v", err)
		}
		if batch.Skipped > 0 {
			fmt.Fprintf(r.env.Stderr, "sampling: %d messages were skipped, because the trace is read too slowly\n", batch.Skipped)
		}
		for _, x := range batch.Messages {
			if err := out.item(x, traceText(x)); err != nil {
				return err
			}
			printed++
			if printed == count {
				return nil
			}
		}
	}
}

// traceText formats a record for people: a line for the message, and one for each route and copy.
func traceText(x *admin.TracedMessage) string {
	var b strings.Builder
	sender := cell(cmp.Or(x.Sender, "?"))
	if who := strings.Trim(x.User+"@"+x.Remote, "@"); who != "" {
		sender += " (" + cell(who) + ")"
	}
	fmt.Fprintf(&b, "%s  %s  from %s", x.Time.Format("15:04:05.000Z"), patternCell(cell(x.Address)), sender)
	if x.To != "" {
		b.WriteString(", to " + cell(x.To))
	}
	switch x.Target {
	case "":
	case x.Address:
		b.WriteString(", by its link's target")
	default:
		b.WriteString(", by its own address and not its link's target " + cell(x.Target))
	}
	if x.ID != "" {
		b.WriteString(", id " + cell(x.ID))
	}
	if x.PreSettled {
		b.WriteString(", pre-settled")
	}
	b.WriteString("  " + outcomeText(x.Outcome, x.Millis, x.Error, x.DeadLetter))
	for _, route := range x.Routes {
		fmt.Fprintf(&b, "\n  route  %s --> %s", patternCell(cell(route.Pattern)), cell(route.Address))
	}
	for _, c := range x.Copies {
		b.WriteString("\n  copy   " + cell(c.Hop))
		if c.Optional {
			b.WriteString(", optional")
		}
		if c.Retries > 0 {
			fmt.Fprintf(&b, ", sent %d times", c.Retries+1)
		}
		b.WriteString("  " + outcomeText(c.Outcome, c.Millis, c.Error, c.DeadLetter))
	}
	if x.Omitted > 0 {
		fmt.Fprintf(&b, "\n  and %d more routes and copies", x.Omitted)
	}
	return b.String()
}

func outcomeText(outcome string, millis float64, problem string, letter *admin.TracedDeadLetter) string {
	text := fmt.Sprintf("%s in %.3f ms", cell(outcome), millis)
	if problem != "" {
		text += ": " + cell(problem)
	}
	if letter != nil {
		fate := "failed"
		if letter.Accepted {
			fate = "accepted"
		}
		text += fmt.Sprintf("; dead letter (%s) to %s %s", cell(letter.Reason), cell(letter.Name), fate)
	}
	return text
}
