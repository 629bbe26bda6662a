package main

import (
	"fmt"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/internal/ctl/load"
)

type unit string

const (
	ns        unit = "ns"
	memory    unit = "B"
	allocs    unit = "allocs"
	number    unit = "count"
	perSecond unit = "/s"
	percent   unit = "%"
)

// scales lists the multiples in which a unit is printed.
var scales = map[unit]struct {
	step  float64
	names []string
}{
	ns:        {1000, []string{" ns", " µs", " ms", " s"}},
	memory:    {1024, []string{" B", " KiB", " MiB"}},
	allocs:    {1, []string{""}},
	number:    {1, []string{""}},
	perSecond: {1000, []string{"/s", " k/s", " M/s"}},
	percent:   {1, []string{" %"}},
}

// figure is one measured quantity and the yardsticks that were measured in the same rounds.
type figure struct {
	What       string      `json:"what"`
	Unit       unit        `json:"unit"`
	Value      float64     `json:"value"`  // the median of Values
	Values     []float64   `json:"values"` // one value per round
	Yardsticks []yardstick `json:"yardsticks"`

	Column string  `json:"column,omitempty"` // names the figure among those of one operation
	Limit  float64 `json:"limit,omitempty"`  // the highest ratio that passes; 0 is none
}

func (f figure) exceedsLimit() bool { return f.Limit > 0 && f.Yardsticks[0].Ratio > f.Limit }

type yardstick struct {
	Name   string    `json:"name"`
	Value  float64   `json:"value"`
	Values []float64 `json:"values"`
	Ratio  float64   `json:"ratio,omitempty"` // the median of the rounds' ratios
}

// compare returns a figure with its first yardstick. Both have one value per round.
func compare(what string, u unit, values []float64, name string, others []float64) figure {
	return figure{What: what, Unit: u, Value: load.Median(values), Values: values}.against(name, others)
}

// against adds a yardstick.
func (f figure) against(name string, values []float64) figure {
	y := yardstick{name, load.Median(values), values, load.Median(load.Ratios(f.Values, values))}
	f.Yardsticks = append(slices.Clip(f.Yardsticks), y)
	return f
}

// markdown returns a table of the figures. A second yardstick gets a row below its figure.
func markdown(figures []figure) string {
	if len(figures) > 0 && figures[0].Column != "" {
		return growthTable(figures)
	}
	var b strings.Builder
	b.WriteString("| Measurement | Median | Range | Yardstick | Its median | Ratio |\n|---|--:|--:|---|--:|--:|\n")
	for _, f := range figures {
		spread := ""
		if len(f.Values) > 1 {
			spread = f.Unit.format(slices.Min(f.Values)) + " – " + f.Unit.format(slices.Max(f.Values))
		}
		left := f.What + " | " + f.Unit.format(f.Value) + " | " + spread
		for _, y := range f.Yardsticks {
			ratio := ""
			if y.Value != 0 {
				ratio = digits(y.Ratio) + "×"
			}
			fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", left, y.Name, f.Unit.format(y.Value), ratio)
			left = "| |"
		}
	}
	return b.String()
}

func (u unit) format(v float64) string {
	scale := scales[u]
	i := 0
	for ; v >= scale.step && i < len(scale.names)-1; i++ {
		v /= scale.step
	}
	return digits(v) + scale.names[i]
}

// digits formats v with about three significant digits.
func digits(v float64) string {
	switch {
	case v == 0 || v >= 100:
		return fmt.Sprintf("%.0f", v)
	case v >= 10:
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.2f", v)
}

// thousands formats n as in 1,000,000.
func thousands(n int) string { return load.Thousands(n) }

// machine describes the hardware and the toolchain.
func machine() string {
	model := "unknown processor"
	info, _ := os.ReadFile("/proc/cpuinfo") // other systems than Linux have no such file
	if m := regexp.MustCompile(`model name\s*: (.+)`).FindSubmatch(info); m != nil {
		model = string(m[1])
	}
	return fmt.Sprintf("Machine: %s, %d cores, %s/%s, %s.\n",
		model, runtime.NumCPU(), runtime.GOOS, runtime.GOARCH, runtime.Version())
}

// block returns text under the marker by which updatePage finds it. A blank line ends a block.
func block(name, text string) string { return "<!-- bench: " + name + " -->\n" + text }

// updatePage replaces the named block of a Markdown file.
func updatePage(path, name, text string) error {
	return editBlock(path, name, func(string) string { return text })
}

// updateRows is like updatePage for a run of some workloads: the table keeps the rows of the others.
func updateRows(path, name, table string) error {
	return editBlock(path, name, func(old string) string {
		rows := slices.Collect(strings.Lines(old))
		for row := range strings.Lines(table) {
			if i := slices.IndexFunc(rows, func(r string) bool { return rowName(r) == rowName(row) }); i >= 0 {
				rows[i] = row
			} else {
				rows = append(rows, row)
			}
		}
		return strings.Join(rows, "")
	})
}

// rowName returns the first cell of a row, without the note of lostCopies.
func rowName(row string) string {
	cell, _, _ := strings.Cut(row, " | ")
	return regexp.MustCompile(` \(\d+ copies lost\)$`).ReplaceAllString(cell, "")
}

// lostCopies returns the note that follows the name of a figure whose router dropped pre-settled copies.
func lostCopies(n uint64) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" (%d copies lost)", n)
}

func editBlock(path, name string, edit func(old string) string) error {
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	old := regexp.MustCompile(regexp.QuoteMeta(block(name, "")) + `(.+\n)*`)
	text := edit(strings.TrimPrefix(string(old.Find(page)), block(name, "")))
	return os.WriteFile(path, old.ReplaceAllLiteral(page, []byte(block(name, text))), 0o644)
}
