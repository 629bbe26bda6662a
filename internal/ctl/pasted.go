package ctl

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/routetable"
)

// pasteReader holds the patterns and addresses of edits to the rules of table files, since they
// are pasted from the same documents. A table may hold a route that breaks these rules. Such a
// route has to stay within reach, so a word that selects routes is kept if a route has that text.
type pasteReader struct {
	r  *run
	ed editor // nil until open
}

// open returns the editor. It is opened late, so that a bad word needs no router to be refused.
func (p *pasteReader) open(ctx context.Context) (ed editor, err error) {
	if p.ed == nil {
		p.ed, err = p.r.editor(ctx, false)
	}
	return p.ed, err
}

func (p *pasteReader) close() {
	if p.ed != nil {
		p.ed.close()
	}
}

// read replaces the words of an edit by what they stand for, or refuses one.
func (p *pasteReader) read(ctx context.Context, e edit) error {
	creates := e.operation == "ADD" || e.operation == "INSERT"
	selectsAddress := e.operation == "SET" || e.operation == "DELETE-ROUTE"
	anchor := "after"
	if e.arguments["before"] != nil {
		anchor = "before"
	}
	for _, field := range []struct {
		key, name string
		selects   bool
		of        string // For an address, this is the key of its pattern.
	}{
		{"pattern", "the pattern", !creates, ""},
		{"address", "the address", selectsAddress, "pattern"},
		{anchor, "--" + anchor, true, ""},
		{"anchorAddress", "--address", true, anchor},
		{"hashKey", "--hash-key", false, ""},
	} {
		word, given := wordOf(e.arguments[field.key])
		if !given || slices.Contains(e.quoted, word) {
			continue
		}
		read, err := readPasted(word, field.of != "")
		if err == nil && read == word {
			continue
		}
		if field.selects {
			pattern, address := word, ""
			if field.of != "" {
				pattern, _ = wordOf(e.arguments[field.of])
				address = word
			}
			if there, err := p.hasRoute(ctx, pattern, address); err != nil {
				return err
			} else if there {
				continue
			}
		}
		if err != nil {
			return e.wrong(fmt.Errorf("%s: %w", field.name, err))
		}
		e.arguments[field.key] = read
	}
	addresses, _ := e.arguments["addresses"].([]any)
	for i := range addresses {
		if word, _ := wordOf(addresses[i]); !slices.Contains(e.quoted, word) {
			read, err := readPasted(word, true)
			if err != nil {
				return e.wrong(fmt.Errorf("address %d: %w", i+1, err))
			}
			addresses[i] = read
		}
	}
	return nil
}

// hasRoute reports whether a route has exactly this pattern and, unless it is empty, this address.
func (p *pasteReader) hasRoute(ctx context.Context, pattern, address string) (bool, error) {
	ed, err := p.open(ctx)
	if err != nil {
		return false, err
	}
	var f filter
	f.Pattern, f.OfPattern = pattern, true
	rows, err := ed.rows(ctx, f)
	return slices.ContainsFunc(rows, func(x row) bool { return address == "" || x.Address == address }), err
}

func readPasted(word string, isAddress bool) (string, error) {
	word = routetable.TrimPasted(word)
	if isAddress {
		return routetable.ReadAddress(word)
	}
	return word, routetable.CheckField(word)
}

// wordOf undoes text.
func wordOf(v any) (word string, ok bool) {
	if b, ok := v.([]byte); ok {
		return string(b), true
	}
	word, ok = v.(string)
	return word, ok
}

// warnOfPasted has a verb warn if the address of a message looks damaged by pasting. The address is
// used as it stands, because other clients may send to any address.
func (r *run) warnOfPasted(c *cobra.Command) *cobra.Command {
	c.PreRun = func(_ *cobra.Command, argv []string) {
		if len(argv) == 0 {
			return
		}
		if _, isText := text(argv[0]).(string); !isText {
			return // The verb says so itself.
		}
		if err := routetable.CheckField(argv[0]); err != nil {
			fmt.Fprintf(r.env.Stderr, "warning: the address %q is used as it stands, but: %v\n", argv[0], err)
		}
	}
	return c
}

// warnings says what in the edit's own words is allowed and probably not meant.
func (e edit) warnings() []string {
	weight, _ := wordOf(e.arguments["weight"])
	if n, err := strconv.Atoi(weight); err != nil || n != 0 {
		return nil
	}
	w := routetable.Warning{What: routetable.ZeroWeight}
	w.Pattern, _ = wordOf(e.arguments["pattern"])
	w.Address, _ = wordOf(e.arguments["address"])
	return []string{w.String()}
}
