package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fingerpost/fingerpost/internal/ctl"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/refpage"
)

const commandsIntro = `# Command reference

Every command and flag of the two programs, as their help prints them. See also the [configuration reference](configuration.md),
and the [glossary](glossary.md) for terms such as *home* and *column*. The flags of a command also apply to
the commands below it. A command that has arguments begins with its syntax, and with links to the flags that it shares with others.

`

const columnsIntro = `
## Column flags

The commands that write a route take a flag for each of its [columns](route-syntax.md#columns).
`

const editIntro = `
## Edit flags

Most commands that change the table take these.
`

const migrationIntro = `
## Migration flags

Both ` + "`move` and `retire`" + ` take these.
`

// flagGroup is a set of flags that many commands share. The page lists it once.
type flagGroup struct {
	link string
	rows []string
}

// TestCommandsReferencePage generates docs/reference/commands.md from the command trees of both programs.
func TestCommandsReferencePage(t *testing.T) {
	t.Parallel()
	router := command("router", new(int))
	router.InitDefaultVersionFlag()
	routectl := ctl.Command()
	routectl.InitDefaultHelpCmd()
	// The column flags are what add has and undo lacks. The edit flags are what both have.
	ofAdd := commandRows(t, routectl, "add")
	columns := without(ofAdd, commandRows(t, routectl, "undo"))
	edits := without(ofAdd, columns)
	ofMove := commandRows(t, routectl, "move")
	migration := without(ofMove, without(ofMove, commandRows(t, routectl, "retire")))
	groups := []flagGroup{
		{"[column flags](#column-flags)", columns},
		{"[edit flags](#edit-flags)", edits},
		{"[migration flags](#migration-flags)", migration},
	}
	var index []string
	var sections strings.Builder
	described := flagDescriptions{}
	for _, c := range slices.Concat(withSubcommands(router), withSubcommands(routectl)) {
		path := c.CommandPath()
		if c.Short == "" {
			t.Errorf("%s has no short help", path)
		}
		if strings.HasPrefix(path, "routectl completion ") {
			// The shells' commands are all alike. cobra's own instructions are left to --help.
			fmt.Fprintf(&sections, "\n- `%s [--no-descriptions]`\n", path)
			continue
		}
		if c.Parent() == routectl { // as in routectl --help
			index = append(index, linkTo(c))
		}
		writeCommand(t, &sections, c, groups, described)
	}
	shared := columnsIntro + flagList(columns) + editIntro + flagList(edits) + migrationIntro + flagList(migration)
	contents := "The programs are [`router`](#router) and [`routectl`](#routectl), which has these commands:\n" + strings.Join(index, ", ") + ".\n"
	refpage.Check(t, "../../docs/reference/commands.md", commandsIntro+contents+sections.String()+shared)
}

// commandRows returns the rows of the flags of a command of routectl.
func commandRows(t *testing.T, routectl *cobra.Command, name string) []string {
	c, _, err := routectl.Find([]string{name})
	if err != nil {
		t.Fatal(err)
	}
	return flagRows(t, c)
}

func without(rows, others []string) []string {
	return slices.DeleteFunc(slices.Clone(rows), func(row string) bool { return slices.Contains(others, row) })
}

// withSubcommands returns c and all commands below it that are not hidden.
func withSubcommands(c *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{c}
	for _, sub := range c.Commands() {
		if !sub.Hidden {
			all = append(all, withSubcommands(sub)...)
		}
	}
	return all
}

func writeCommand(t *testing.T, w *strings.Builder, c *cobra.Command, groups []flagGroup, described flagDescriptions) {
	level := "##"
	if c.HasParent() {
		level = "###"
	}
	rows := flagRows(t, c)
	fmt.Fprintf(w, "\n%s %s\n", level, c.CommandPath())
	var syntax []string
	if use := strings.TrimSuffix(c.UseLine(), " [flags]"); use != c.CommandPath() {
		syntax = append(syntax, "`"+use+"`")
	}
	for _, group := range groups {
		if len(without(group.rows, rows)) == 0 {
			syntax = append(syntax, group.link)
			rows = without(rows, group.rows)
		}
	}
	if len(syntax) > 0 {
		fmt.Fprintf(w, "\n%s\n", strings.Join(syntax, ", "))
	}
	text := strings.TrimSpace(c.Long)
	if text == "" && c.Short != "" {
		text = strings.ToUpper(c.Short[:1]) + c.Short[1:] + "."
	}
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		if strings.HasPrefix(paragraph, "  ") {
			fmt.Fprintf(w, "\n```text\n%s\n```\n", unindent(paragraph))
		} else {
			fmt.Fprintf(w, "\n%s\n", markCode(paragraph))
		}
	}
	if c.Example != "" {
		fmt.Fprintf(w, "\n```sh\n%s\n```\n", unindent(c.Example))
	}
	w.WriteString(flagList(described.withoutRepeats(c, rows)))
}

func linkTo(c *cobra.Command) string {
	return fmt.Sprintf("[`%s`](#%s)", c.Name(), strings.ReplaceAll(c.CommandPath(), " ", "-"))
}

// flagDescriptions has the first command that has listed each row.
type flagDescriptions map[string]*cobra.Command

// withoutRepeats returns a command's rows. One that an earlier command has listed refers to that command,
// unless it is about as short as the reference.
func (first flagDescriptions) withoutRepeats(c *cobra.Command, rows []string) (listed []string) {
	const shortMeaning = 5 // words
	for _, row := range rows {
		flag, meaning, _ := strings.Cut(row, "`: ")
		if earlier := first[row]; earlier == nil {
			first[row] = c
		} else if len(strings.Fields(meaning)) > shortMeaning {
			row = flag + "`: as for " + linkTo(earlier) + "\n"
		}
		listed = append(listed, row)
	}
	return listed
}

// flagList is a list and not a table, whose head would be repeated for each command.
func flagList(rows []string) string {
	if len(rows) == 0 {
		return ""
	}
	return "\n" + strings.Join(rows, "")
}

func flagRows(t *testing.T, c *cobra.Command) (rows []string) {
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		if f.Usage == "" {
			t.Errorf("%s --%s has no help", c.CommandPath(), f.Name)
		}
		rows = append(rows, flagRow(f))
	})
	return rows
}

var statedDefault = regexp.MustCompile(` \(default: (.*)\)$`)

func flagRow(f *pflag.Flag) string {
	argument, meaning := pflag.UnquoteUsage(f)
	name, value := strings.TrimSpace("--"+f.Name+" "+argument), ""
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", " + name
	}
	if m := statedDefault.FindStringSubmatch(meaning); m != nil {
		meaning, value = strings.TrimSuffix(meaning, m[0]), markCode(m[1])
	} else if hasDefault(f) {
		value = "`" + f.DefValue + "`"
	}
	if value != "" {
		value = " (default: " + value + ")"
	}
	return fmt.Sprintf("- `%s`: %s%s\n", name, markCode(meaning), value)
}

func hasDefault(f *pflag.Flag) bool {
	return !slices.Contains([]string{"", "false", "[]", "0", "0s"}, f.DefValue)
}

func unindent(text string) string { return strings.ReplaceAll("\n"+text, "\n  ", "\n")[1:] }

// code matches flags, quoted words, URLs, and the words that Markdown would take for markup.
var code = regexp.MustCompile(`\{"[^ ]*\}|--(?:pick|balance) [a-z]+|--[a-z][a-z-]*|\B-o [a-z]+|'[^' ]*\(.*\)'|"[^" ]+(?: --> [A-Z]+)?"|[^\s("]*(?:[*$<~_]|://)(?:[^\s,;)]*[^\s,;).])?`)

func markCode(text string) string {
	return code.ReplaceAllStringFunc(text, func(s string) string { return "`" + strings.Trim(s, `"'`) + "`" })
}
