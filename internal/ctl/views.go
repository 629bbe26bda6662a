package ctl

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/problem"
)

// entity is one managed object of a router, as a map of its attributes.
type entity map[string]any

func (e entity) text(name string) string {
	if e[name] == nil {
		return ""
	}
	return fmt.Sprint(e[name])
}

func (e entity) number(name string) float64 { return float64(wholeOr(e[name], 0)) }

func (e entity) count(name string) int { return int(wholeOr(e[name], 0)) }

// view is a command that lists the entities of one type.
type view struct {
	verb, kind, short string
	columns           []viewColumn
	sparse            []string                 // attributes whose columns are left out while no entity has a value for them
	below             func(*printer, []entity) // draws what follows the table; may be nil
	keeps             func(e entity) bool
	limit             int // 0 means no limit

	reword func(context.Context, caller, []entity) // prepares the entities for the text form; may be nil
}

// viewColumn is a column of the table form; wide ones are left out of the narrow form.
type viewColumn struct {
	head, attribute string
	wide            bool
}

func connectionsCommand(r *run) *cobra.Command {
	v := &view{
		verb: "connections", kind: "connection", short: "list the connections of the router",
		columns: []viewColumn{
			{"ID", "name", false}, {"CLASS", "class", false}, {"CONTAINER", "container", false}, {"REMOTE", "remote", false}, {"USER", "user", false},
			{"ROLE", "role", false}, {"LINKS", "links", false}, {"PASSED-LINKS", "passedLinks", false},
			{"RECEIVED", "received", false}, {"SENT", "sent", false}, {"SINCE", "since", false},
			{"TRANSPORT", "transport", true}, {"MECHANISM", "mechanism", true}, {"NODE-ID", "nodeId", true}, {"HOP", "hop", false},
		},
		sparse: []string{"passedLinks", "hop"},
	}
	var class, closing string
	c := r.viewCommand(v)
	c.Flags().StringVar(&class, "class", "", "list only this `CLASS`")
	c.Flags().StringVar(&closing, "close", "", "close the connection with this `ID`")
	v.keeps = func(e entity) bool { return class == "" || e.text("class") == class }
	list := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if closing != "" {
			return r.closeConnection(c.Context(), closing)
		}
		return list(c, args)
	}
	return c
}

func linksCommand(r *run) *cobra.Command {
	v := &view{
		verb: "links", kind: "link", short: "list the links of the router's connections",
		columns: []viewColumn{
			{"CONNECTION", "connection", false}, {"CLASS", "class", false}, {"ADDRESS", "address", false}, {"ORIGIN", "origin", false}, {"CREDIT", "credit", false},
			{"IN-FLIGHT", "inFlight", false}, {"MESSAGES", "messages", false}, {"LIMITED", "limited", false},
			{"STATE", "state", false}, {"HOP", "hop", false}, {"VIRTUAL-HOST", "virtualHost", false}, {"REMOTE", "remote", false}, {"MOVING-TO", "movingTo", false},
			{"NAME", "name", false}, {"CONTAINER", "container", true}, {"STANDBY", "standby", false}, {"REASON", "reason", false},
		},
		sparse: []string{"origin", "state", "hop", "virtualHost", "remote", "movingTo", "standby", "reason"},
	}
	var class, connection, address string
	c := r.viewCommand(v)
	c.Flags().StringVar(&class, "class", "", "list only this `CLASS`")
	c.Flags().StringVar(&connection, "connection", "", "list only the links of the connection with this `ID`")
	c.Flags().StringVar(&address, "address", "", "list only the links on this `ADDRESS`")
	v.keeps = func(e entity) bool {
		return (class == "" || e.text("class") == class) && (connection == "" || e.text("connection") == connection) &&
			(address == "" || e.text("address") == address)
	}
	return c
}

func unroutedCommand(r *run) *cobra.Command {
	v := &view{
		verb: "unrouted", kind: "unrouted", short: "list the addresses of unrouted messages, with the reason",
		columns: []viewColumn{
			{"COUNT", "count", false}, {"ADDRESS", "address", false}, {"REASON", "reason", false}, {"LAST", "last", false}, {"FIRST", "first", true},
		},
	}
	c := r.viewCommand(v)
	c.Flags().IntVar(&v.limit, "limit", 0, "list at most `N` addresses; 0 is all")
	return c
}

// viewCommand returns the command of a view.
func (r *run) viewCommand(v *view) *cobra.Command {
	return &cobra.Command{
		Use: v.verb, Short: v.short, Args: arguments(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) error {
			m, err := r.caller(c.Context())
			if err != nil {
				return err
			}
			defer m.close()
			list, err := queryEntities(c.Context(), m, v.kind)
			if err != nil {
				return err
			}
			list = v.keep(list)
			return r.print(list, func(p *printer) {
				if v.reword != nil {
					v.reword(c.Context(), m, list)
				}
				v.draw(p, list)
			})
		},
	}
}

func (v *view) keep(list []entity) []entity {
	kept := []entity{}
	for _, e := range list {
		if v.limit > 0 && len(kept) >= v.limit {
			break
		}
		if v.keeps == nil || v.keeps(e) {
			kept = append(kept, e)
		}
	}
	return kept
}

func (v *view) draw(p *printer, list []entity) {
	if len(list) == 0 {
		p.line("none")
		return
	}
	columns := slices.DeleteFunc(slices.Clone(v.columns), func(c viewColumn) bool {
		hasValue := func(e entity) bool { return !slices.Contains([]string{"", "0"}, attributeCell(e, c.attribute)) }
		return (c.wide && !p.wide) || (slices.Contains(v.sparse, c.attribute) && !slices.ContainsFunc(list, hasValue))
	})
	var heads []string
	for _, c := range columns {
		heads = append(heads, c.head)
	}
	p.columns(heads...)
	for _, e := range list {
		var cells []string
		for _, c := range columns {
			cells = append(cells, attributeCell(e, c.attribute))
		}
		p.columns(cells...)
	}
	if v.below != nil {
		v.below(p, list)
	}
}

// attributeCell formats an attribute for a table cell. Times lose their T, and false is shown as
// nothing.
func attributeCell(e entity, attribute string) string {
	text := e.text(attribute)
	switch attribute {
	case "since", "first", "last":
		if at, err := time.Parse(time.RFC3339, text); err == nil {
			return admin.TimeText(at)
		}
	case "copies.sent": // The outcome columns also count only the copies that went to the hop.
		return fmt.Sprint(wholeOr(e["copies"], 0) - wholeOr(e["received"], 0))
	case "outcomes.accepted":
		return fmt.Sprint(admin.ReadOutcomes(e["outcomes"]).Accepted)
	case "outcomes":
		return failuresCell(admin.ReadOutcomes(e[attribute]))
	case "state":
		return problem.StateWord("", text)
	case "reason":
		if e["lacksReceiver"] == true {
			return "no receiver"
		}
		return admin.UnroutedReason(text)
	case "limited", "failing":
		return strings.TrimSuffix(text, "false")
	case "connected", "logSurvives", "chunksSurvive":
		return reportedCell(e[attribute])
	}
	return text
}

// queryOnce is queryEntities on a connection of its own.
func (r *run) queryOnce(ctx context.Context, kind string) ([]entity, error) {
	m, err := r.caller(ctx)
	if err != nil {
		return nil, err
	}
	defer m.close()
	return queryEntities(ctx, m, kind)
}

// queryEntities asks for all entities of a type, page by page.
func queryEntities(ctx context.Context, m caller, kind string) ([]entity, error) {
	all := []entity{}
	for {
		a, err := m.call(ctx, call{
			operation: "QUERY", name: "self", kind: "org.amqp.management",
			properties: map[string]any{"entityType": kind, "offset": uint64(len(all)), "count": uint64(pageRows)},
		})
		if status, ok := errors.AsType[*statusError](err); ok {
			return nil, failureOf(status)
		}
		if err != nil {
			return nil, err
		}
		page, err := readEntities(a.body)
		if err != nil {
			return nil, err
		}
		all = append(all, page...)
		if len(page) == 0 || int64(len(all)) >= wholeOr(a.properties["total"], 0) {
			return all, nil
		}
	}
}

// readEntities makes maps of the rows of a QUERY's answer.
func readEntities(body any) ([]entity, error) {
	x, _ := plain(body).(map[string]any)
	names := plainList(x["attributeNames"])
	rows := plainList(x["results"])
	var list []entity
	for _, one := range rows {
		row := plainList(one)
		if len(row) != len(names) {
			return nil, unreachable("malformed response to QUERY: %d values for %d attributes", len(row), len(names))
		}
		e := entity{}
		for i, name := range names {
			if s, ok := name.(string); ok && row[i] != nil && s != "type" && s != "identity" {
				e[s] = row[i]
			}
		}
		list = append(list, e)
	}
	return list, nil
}

func (r *run) closeConnection(ctx context.Context, id string) error {
	if _, err := r.callOnce(ctx, call{operation: "DELETE", kind: "connection", name: id}); err != nil {
		return err
	}
	return r.print(map[string]string{"closed": id}, func(p *printer) { p.line("connection " + url.PathEscape(id) + " closed") })
}
