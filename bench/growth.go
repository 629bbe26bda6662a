package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// An operation at ten times its size may cost maxGrowth times the CPU and the memory.
const maxGrowth = 15

// operation is a row of the table of growth.
type operation struct {
	what string
	size int // the smaller size, which the text calls n

	// run prepares a site of size n, and gives the work to site.measure or site.repeat.
	run func(x *site, n int)
}

// operations are the rows, by interface.
var operations = slices.Concat(commands, requests, libraryCalls, messageWays, otherSystems, troubles)

// costColumns describe the values of a site's cost. Below its floor a value is mostly noise, so a
// ratio is taken to at least the floor.
var costColumns = []struct {
	name  string
	unit  unit
	floor float64
}{
	{"Router: CPU", ns, float64(10 * time.Millisecond)},
	{"Router: memory", memory, 4 << 20},
	{"Client: CPU", ns, float64(10 * time.Millisecond)},
	{"Client: memory", memory, 4 << 20},
}

// measureGrowth compares each operation with the same at a tenth of its size.
func measureGrowth(s settings) (figures []figure) {
	for _, op := range operations {
		if !s.operations.MatchString(op.what) {
			continue
		}
		began := time.Now()
		row := op.measure(s)
		fmt.Fprintf(os.Stderr, "%3.0f s %s", time.Since(began).Seconds(), growthRow(row))
		figures = append(figures, row...)
	}
	return figures
}

// measure returns the operation's row. One round is enough if it keeps the limit. Otherwise other work
// on the machine may have spoilt it, and the medians of several rounds decide.
func (op operation) measure(s settings) (row []figure) {
	var small, large [][]float64
	for round := range s.memoryRounds() {
		first := op.runAt(s, op.size, 0)
		small = append(small, first.cost)
		large = append(large, op.runAt(s, 10*op.size, first.repeats).cost)
		row = op.compare(small, large)
		if round == 0 && !slices.ContainsFunc(row, figure.exceedsLimit) {
			break
		}
	}
	return row
}

// runAt runs the operation at a new site, and returns that site when it has ended.
func (op operation) runAt(s settings, n, repeats int) *site {
	x := newSite(s, repeats)
	defer x.end()
	op.run(x, n)
	return x
}

// compare returns a figure for each column of the rounds' costs.
func (op operation) compare(small, large [][]float64) (row []figure) {
	for i, c := range costColumns {
		f := compare(op.what, c.unit, column(large, i), thousands(op.size), column(small, i))
		f.Column = c.name
		f.Limit = maxGrowth
		f.Yardsticks[0].Ratio = f.Value / max(f.Yardsticks[0].Value, c.floor)
		row = append(row, f)
	}
	return row
}

// growthTable returns a table with the figures of each operation side by side.
func growthTable(figures []figure) string {
	var b strings.Builder
	b.WriteString("| Operation | n |")
	for _, c := range costColumns {
		b.WriteString(" " + c.name + " |")
	}
	b.WriteString("\n|---|--:|" + strings.Repeat("--:|", len(costColumns)) + "\n")
	for row := range slices.Chunk(figures, len(costColumns)) {
		b.WriteString(growthRow(row))
	}
	return b.String()
}

func growthRow(row []figure) string {
	cells := []string{row[0].What, row[0].Yardsticks[0].Name}
	for _, f := range row {
		cell := f.Unit.format(f.Value) + ", " + digits(f.Yardsticks[0].Ratio) + "×"
		switch {
		case f.Value == 0:
			cell = ""
		case f.exceedsLimit():
			cell = "**" + cell + "**"
		}
		cells = append(cells, cell)
	}
	return "| " + strings.Join(cells, " | ") + " |\n"
}
