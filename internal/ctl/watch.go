package ctl

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/Azure/go-amqp"
	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/routetable"
)

// event is one message of a watch. Lists that do not apply to its kind are omitted.
type event struct {
	Event      string  `json:"event"` // watching, change, missed or snapshot
	Revision   uint64  `json:"revision,omitempty"`
	Generation uint64  `json:"generation"`
	Author     *author `json:"author,omitempty"`
	Match      string  `json:"match,omitempty"`
	// Rows holds the routes that a change has added, removed or changed.
	Rows    []*differenceRow    `json:"rows,omitempty"`
	Objects []objectDifference  `json:"objects,omitempty"`
	Table   []*routetable.Route `json:"table,omitempty"` // one page of a snapshot's routes
	Last    bool                `json:"last,omitempty"`  // this is the snapshot's last page
}

type author struct {
	User    string `json:"user"`
	From    string `json:"from"`
	Command string `json:"command"`
	At      string `json:"at"`
}

func watchCommand(r *run) *cobra.Command {
	var snapshot bool
	c := &cobra.Command{
		Use:   "watch",
		Short: "print the changes of the running table as they happen",
		Args:  arguments(cobra.NoArgs),
		RunE:  func(c *cobra.Command, _ []string) error { return r.watch(c.Context(), snapshot) },
	}
	c.Flags().BoolVar(&snapshot, "snapshot", false, "print the existing routes first")
	return c
}

func (r *run) watch(ctx context.Context, snapshot bool) error {
	m, err := r.manager(ctx)
	if err != nil {
		return err
	}
	defer m.close()
	a, err := (&remote{caller: m}).ask(ctx, "WATCH", map[string]any{"snapshot": snapshot})
	if err != nil {
		return err
	}
	own, _ := routetable.QuotePattern(m.replyTo())
	first := event{Event: "watching"}
	if err := decode(without(a.body, "rows"), &first); err != nil {
		return err
	}
	p := r.stream()
	for x := first; ; {
		if err := r.printEvent(p, x); err != nil {
			return err
		}
		msg, err := m.receive(ctx)
		if errors.Is(ctx.Err(), context.Canceled) {
			return nil
		}
		if err != nil {
			return err
		}
		if x, err = readEvent(msg, own); err != nil {
			return err
		}
	}
}

// receive returns the next message that is not an answer to a call.
func (m *manager) receive(ctx context.Context) (*amqp.Message, error) {
	msg, err := m.receiver.Receive(ctx, nil)
	if err == nil {
		err = m.receiver.AcceptMessage(ctx, msg)
	}
	if err != nil {
		return nil, m.failed(err, callTimeout)
	}
	return msg, nil
}

func (r *run) printEvent(p *stream, x event) error {
	text := strings.TrimSuffix(x.text(r.output == "wide"), "\n")
	if text == "" && p.form != "json" && p.form != "yaml" {
		return nil
	}
	return p.item(x, text)
}

// text formats the event for people, with one line for each route.
func (x event) text(wide bool) string {
	at := fmt.Sprintf("%d  ", x.Revision)
	switch x.Event {
	case "watching":
		return at + "watching"
	case "missed":
		return fmt.Sprintf("missed the changes after generation %d: the current table follows", x.Generation)
	case "snapshot":
		var table difference
		for _, row := range x.Table {
			if wide || !isReply(row) {
				table.Rows = append(table.Rows, differenceRow{After: row})
			}
		}
		var b strings.Builder
		for line := range strings.Lines(table.text()) {
			b.WriteString(at + "=" + strings.TrimPrefix(line, "+"))
		}
		return b.String()
	}
	d := difference{Objects: x.Objects}
	for _, row := range x.Rows {
		if !wide && row.isReply() {
			continue
		}
		d.Rows = append(d.Rows, *row)
	}
	var b strings.Builder
	if x.Match != "" {
		b.WriteString(at + "match: " + x.Match + "\n")
	}
	for line := range strings.Lines(d.text()) {
		b.WriteString(at + line)
	}
	if x.Author != nil && wide {
		who := revision{User: x.Author.User, From: x.Author.From}.who()
		b.WriteString(at + "# by " + who + ": " + x.Author.Command + "\n")
	}
	return b.String()
}

// isReply reports whether a route is for a client's reply address. routectl itself creates such a
// route each time it runs.
func isReply(r *routetable.Route) bool { return r != nil && strings.HasPrefix(r.Pattern, "$reply/") }

func (d *differenceRow) isReply() bool { return isReply(d.Before) || isReply(d.After) }

// readEvent reads a message of a watch. It leaves the route of the watch's own reply address out of
// snapshots.
func readEvent(msg *amqp.Message, own string) (event, error) {
	m, _ := msg.Value.(map[string]any)
	var x event
	if err := decode(without(m, "rows"), &x); err != nil {
		return x, err
	}
	switch x.Event {
	case "change", "missed", "snapshot":
	default:
		return x, unreachable("malformed watch message: event %q", x.Event)
	}
	for _, part := range []struct{ list, change string }{{"removed", "removed"}, {"updated", "changed"}, {"added", "added"}} {
		for _, v := range plainList(m[part.list]) {
			one, _ := v.(map[string]any)
			row := &differenceRow{Change: part.change}
			before := one["before"]
			after := one["after"]
			switch part.change {
			case "removed":
				before = v
				after = nil
			case "added":
				before = nil
				after = v
			}
			var err error
			if row.Before, err = readRow(before); err == nil {
				row.After, err = readRow(after)
			}
			if err != nil {
				return x, err
			}
			x.Rows = append(x.Rows, row)
		}
	}
	for _, v := range plainList(m["rows"]) {
		row, err := readRow(v)
		if err != nil {
			return x, err
		}
		if row != nil && (own == "" || row.Pattern != own) {
			x.Table = append(x.Table, row)
		}
	}
	return x, nil
}
