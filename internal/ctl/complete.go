package ctl

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/routetable"
)

// completeWithin is how long a press of Tab may wait for the router.
const completeWithin = time.Second

// completer returns what a route offers for an argument, or "". argv holds the arguments before it.
type completer func(route *routetable.Route, argv []string) string

func offerNothing(*routetable.Route, []string) string { return "" }

func offerPattern(route *routetable.Route, _ []string) string { return route.Pattern }

func offerName(route *routetable.Route, _ []string) string {
	if name, isLiteral := routetable.LiteralOf(route.Pattern); isLiteral {
		return name
	}
	return ""
}

// offerOwnAddress offers the addresses of the pattern in the first argument.
func offerOwnAddress(route *routetable.Route, argv []string) string {
	if route.Pattern != argv[0] || !routetable.Configured(route.Origin) {
		return ""
	}
	return route.Address
}

func offerHop(route *routetable.Route, _ []string) string {
	if hop, isDialled := pick.ParseDrained(route.Address); isDialled && !strings.Contains(hop.Endpoint, "$") {
		return hop.Endpoint
	}
	return ""
}

// completersOf returns a completer for each argument of a command. The last one serves all further
// arguments. The result is nil if the arguments are not from the table.
func completersOf(command string) []completer {
	switch command {
	case "explain", "recv", "send":
		return []completer{offerName, offerNothing}
	case "delete-pattern", "list", "survey", "trace":
		return []completer{offerPattern, offerNothing}
	case "delete", "set":
		return []completer{offerPattern, offerOwnAddress, offerNothing}
	case "add", "insert", "replace":
		return []completer{offerPattern, offerHop, offerNothing}
	case "move", "replace-all", "split":
		return []completer{offerPattern, offerHop}
	case "drain", "undrain":
		return []completer{offerHop, offerNothing}
	case "retire":
		return []completer{offerHop, offerHop, offerNothing}
	}
	return nil
}

// completeFromTable has the shell complete a command's arguments with the table's names and hops.
func (r *run) completeFromTable(c *cobra.Command) {
	completers := completersOf(c.Name())
	if completers == nil {
		return
	}
	c.ValidArgsFunction = func(c *cobra.Command, argv []string, typed string) (words []cobra.Completion, _ cobra.ShellCompDirective) {
		offer := completers[min(len(argv), len(completers)-1)]
		for _, x := range r.rowsToComplete(c) {
			word := offer(x.Route, argv)
			isPrintable := cell(word) == word // The shell would read a tab or a line break as a separator.
			if word != "" && isPrintable && strings.HasPrefix(word, typed) && !strings.HasPrefix(x.Pattern, "$") {
				words = append(words, word)
			}
		}
		slices.Sort(words)
		return slices.Compact(words), cobra.ShellCompDirectiveNoFileComp
	}
}

// rowsToComplete returns the routes, or none if that fails or takes too long. A message would garble
// the line that the user is typing.
func (r *run) rowsToComplete(c *cobra.Command) []row {
	if r.checkFlags(c) != nil || r.passwordFile == "-" {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.Context(), completeWithin)
	defer cancel()
	found := make(chan []row, 1)
	go func() { // Nobody waits for it, since closing a connection to a silent router takes seconds.
		var rows []row
		if ed, err := r.editor(ctx, true); err == nil {
			rows, _ = ed.rows(ctx, filter{isBrief: true})
			ed.close()
		}
		found <- rows
	}()
	select {
	case rows := <-found:
		return rows
	case <-ctx.Done():
		return nil
	}
}
