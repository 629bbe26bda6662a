package ctl

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/base/shellword"
	"github.com/fingerpost/fingerpost/internal/pick"
	"github.com/fingerpost/fingerpost/internal/route/pattern"
	"github.com/fingerpost/fingerpost/routetable"
)

// completeWithin is how long a press of Tab may wait for the router.
const completeWithin = time.Second

// completer completes one argument. The zero value offers nothing. argv holds the earlier arguments.
type completer struct {
	// narrow returns a filter that passes at least the routes whose offer begins with typed.
	narrow func(argv []string, typed string) filter
	// offer returns what a route offers, or "".
	offer func(route *routetable.Route, argv []string) string
}

// narrowByPrefix stops at a %, because the pattern of such a name has a backslash before it.
func narrowByPrefix(_ []string, typed string) filter {
	prefix, _, _ := strings.Cut(typed, "%")
	return filter{prefix: prefix}
}

func narrowByPattern(argv []string, _ string) filter {
	return filter{OfPattern: true, Pattern: argv[0]}
}

// narrowByHost searches for the host alone, because an address may have a login, and the default port.
func narrowByHost(_ []string, typed string) filter {
	_, host, _ := strings.Cut(typed, "://")
	host, _, _ = strings.Cut(host, ":")
	return filter{search: host}
}

func offerPattern(route *routetable.Route, _ []string) string { return route.Pattern }

func offerName(route *routetable.Route, _ []string) string {
	if name, isLiteral := pattern.LiteralOf(route.Pattern); isLiteral && !strings.Contains(name, "*") {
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
	if hop, isDialled := pick.ParseEndpoint(route.Address); isDialled && !strings.Contains(hop.Endpoint, "$") {
		return hop.Endpoint
	}
	return ""
}

// offerDrain also offers the names that have receivers, and those that routes lead to, since their workers
// may be stopped.
func offerDrain(route *routetable.Route, argv []string) string {
	switch {
	case strings.HasPrefix(route.Address, "link:"):
		return pick.ReceiversOf(route.Pattern, route.Optional).String()
	case strings.HasPrefix(route.Address, "route:"):
		return route.Address
	}
	return offerHop(route, argv)
}

// completersOf returns a completer for each argument of a command. The last one serves all further
// arguments. The result is nil if the arguments are not from the table.
func completersOf(command string) []completer {
	var (
		nothing    = completer{}
		name       = completer{narrowByPrefix, offerName}
		pattern    = completer{narrowByPrefix, offerPattern}
		ownAddress = completer{narrowByPattern, offerOwnAddress}
		hop        = completer{narrowByHost, offerHop}
	)
	switch command {
	case "explain", "recv", "send":
		return []completer{name, nothing}
	case "delete-pattern", "history", "list", "survey", "trace", "undo":
		return []completer{pattern, nothing}
	case "delete", "set":
		return []completer{pattern, ownAddress, nothing}
	case "add", "canary", "insert", "replace":
		return []completer{pattern, hop, nothing}
	case "move", "replace-all", "split":
		return []completer{pattern, hop}
	case "drain", "undrain":
		return []completer{{narrowByHost, offerDrain}, nothing}
	case "retire":
		return []completer{hop, hop, nothing}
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
		argument := completers[min(len(argv), len(completers)-1)]
		if argument.offer == nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		for _, x := range r.rowsToComplete(c, argument.narrow(argv, typed)) {
			word := argument.offer(x.Route, argv)
			if isSafeToOffer(word) && strings.HasPrefix(word, typed) && !strings.HasPrefix(x.Pattern, "$") {
				words = append(words, word)
			}
		}
		slices.Sort(words)
		return slices.Compact(words), cobra.ShellCompDirectiveNoFileComp
	}
}

// isSafeToOffer reports whether a word may stand unquoted on the command line. Any client can put
// a name into the table. Bash inserts the common prefix of several words as it is, and cobra's
// scripts evaluate the line at the next Tab. The wildcards of a pattern and the brackets of an IPv6
// host are allowed, since a shell can only match them against file names.
func isSafeToOffer(word string) bool {
	allowed := "*%"
	if strings.Contains(word, "://[") {
		allowed += "[]"
	}
	for _, c := range allowed {
		word = strings.ReplaceAll(word, string(c), "_")
	}
	return shellword.IsPlain(word) && !strings.HasPrefix(word, "-") // That would be a flag.
}

// WriteFishCompletion writes cobra's script for fish, with one repair. The script takes the earlier
// words of the line without their quotes and evaluates them, so they must be quoted again.
func WriteFishCompletion(w io.Writer, root *cobra.Command, withDescriptions bool) error {
	var script strings.Builder
	if err := root.GenFishCompletion(&script, withDescriptions); err != nil {
		return err
	}
	_, err := io.WriteString(w, strings.Replace(script.String(), "(commandline -opc)", "(commandline -opc | string escape)", 1))
	return err
}

// repairFishCompletion has the command "completion fish" use WriteFishCompletion.
func repairFishCompletion(root *cobra.Command) {
	fish, _, _ := root.Find([]string{"completion", "fish"})
	fish.RunE = func(c *cobra.Command, _ []string) error {
		isBare, _ := c.Flags().GetBool("no-descriptions")
		return WriteFishCompletion(c.OutOrStdout(), root, !isBare)
	}
}

// rowsToComplete returns the routes that pass f, or none if that fails or takes too long. A message
// would garble the line that the user is typing.
func (r *run) rowsToComplete(c *cobra.Command, f filter) []row {
	if r.checkFlags(c) != nil || r.passwordFile == "-" {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.Context(), completeWithin)
	defer cancel()
	f.isBrief = true
	found := make(chan []row, 1)
	go func() { // Nobody waits for it, since closing a connection to a silent router takes seconds.
		var rows []row
		if ed, err := r.editor(ctx, true); err == nil {
			rows, _ = ed.rows(ctx, f)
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
