package dataplane_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/routetable"
)

// row is one row of a table with its columns.
type row struct {
	pattern, address string
	columns          []routetable.Column
}

func columns(c ...routetable.Column) []routetable.Column { return c }

// rows adds routes with their columns.
func (r *router) rows(rows ...row) {
	r.t.Helper()
	for _, x := range rows {
		if _, err := r.table.Add(x.pattern, x.address, x.columns...); err != nil {
			r.t.Fatal(err)
		}
	}
}

// taker receives on a name until the test ends, answers each message with act (nil: accept), and counts.
func (r *router) taker(name string, act func(*amqp.Receiver, *amqp.Message)) *atomic.Int64 {
	rcv := r.receiver(name, nil)
	n := &atomic.Int64{}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			m, err := rcv.Receive(ctx, nil)
			if err != nil {
				return
			}
			n.Add(1)
			if act != nil {
				act(rcv, m)
			} else {
				rcv.AcceptMessage(ctx, m)
			}
		}
	})
	r.t.Cleanup(func() { cancel(); wg.Wait() })
	return n
}

// pick returns the columns of a route with that pick.
func pick(p routetable.Pick) []routetable.Column { return []routetable.Column{routetable.WithPick(p)} }

// optional holds the columns of an optional route.
var optional = []routetable.Column{routetable.WithOptional(true)}

// startWithTable is start for lines of a table file, which may have columns.
func startWithTable(t *testing.T, o dataplane.Options, lines ...string) *router {
	r := start(t, o)
	r.mergeLines(lines...)
	return r
}

// mergeLines adds the routes of some lines of a table file.
func (r *router) mergeLines(lines ...string) {
	f, err := routetable.ParseFile("t.routes", []byte(strings.Join(lines, "\n")))
	if err != nil {
		r.t.Fatal(err)
	}
	r.edited(r.table.LoadFile(f, routetable.LoadMerge))
}

// rowsOf lists a node's rows with a prefix of their pattern.
func rowsOf(r *router, prefix string) (rows []string) {
	for row := range r.table.Snapshot().Routes() {
		if strings.HasPrefix(row.Pattern, prefix) {
			rows = append(rows, fmt.Sprintf("%s --> %s %s", row.Pattern, row.Address, row.Origin))
		}
	}
	return rows
}

// aNode and anotherNode are valid ids of nodes.
const aNode, anotherNode = "00000000000000aa", "00000000000000bb"
