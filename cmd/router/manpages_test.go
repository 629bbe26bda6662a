package main

import (
	"cmp"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"

	"github.com/fingerpost/fingerpost/internal/base/version"
	"github.com/fingerpost/fingerpost/internal/ctl"
)

var shareDir = flag.String("share", "", "write the man pages and completions into this `directory`")

// TestManPagesAndCompletions generates what the packages install under /usr/share. It is a test,
// like the generator of docs/reference/commands.md, so that the programs need not link a Markdown converter.
func TestManPagesAndCompletions(t *testing.T) {
	t.Parallel()
	share := *shareDir
	if share == "" {
		share = t.TempDir()
	}
	router := command(installedName, new(int))
	router.InitDefaultVersionFlag()
	for _, root := range []*cobra.Command{router, ctl.Command()} {
		if err := errors.Join(writeCompletions(root, share), writeManPages(root, share)); err != nil {
			t.Fatal(err)
		}
	}
	for file, want := range map[string]string{
		"man/man1/fingerpost-router.1":                     "fingerpost-router --config router.example.yaml",
		"man/man1/routectl.1":                              "routectl-add(1)",
		"man/man1/routectl-source-add.1":                   "--selector",
		"bash-completion/completions/fingerpost-router":    "__start_fingerpost-router",
		"zsh/vendor-completions/_routectl":                 "#compdef routectl",
		"fish/vendor_completions.d/fingerpost-router.fish": "complete -c fingerpost-router",
		"fish/vendor_completions.d/routectl.fish":          "commandline -opc | string escape",
	} {
		if text, err := os.ReadFile(filepath.Join(share, file)); !strings.Contains(string(text), want) {
			t.Errorf("%s has no %q: %v", file, want, err)
		}
	}
}

func writeCompletions(root *cobra.Command, share string) error {
	bash := filepath.Join(share, "bash-completion", "completions")
	zsh := filepath.Join(share, "zsh", "vendor-completions")
	fish := filepath.Join(share, "fish", "vendor_completions.d")
	var fishScript strings.Builder
	return errors.Join(
		os.MkdirAll(bash, 0o755), root.GenBashCompletionFileV2(filepath.Join(bash, root.Name()), true),
		os.MkdirAll(zsh, 0o755), root.GenZshCompletionFile(filepath.Join(zsh, "_"+root.Name())),
		os.MkdirAll(fish, 0o755), ctl.WriteFishCompletion(&fishScript, root, true),
		os.WriteFile(filepath.Join(fish, root.Name()+".fish"), []byte(fishScript.String()), 0o644),
	)
}

// writeManPages turns the help of root into Markdown, which is how cobra reads it for a man page.
func writeManPages(root *cobra.Command, share string) error {
	all := withSubcommands(root)
	for _, c := range all {
		c.InitDefaultHelpFlag()
		c.Long = manDescription(c) + manOptions(c)
		c.Use = escapeMarkdown(c.Use) + " [flags]"
		c.DisableAutoGenTag = true
	}
	for _, c := range all {
		c.Flags().VisitAll(func(f *pflag.Flag) { f.Hidden = true }) // cobra would list them again, as --name=""
	}
	dir := filepath.Join(share, "man", "man1")
	header := &doc.GenManHeader{Source: "Fingerpost " + version.Current().Version, Manual: "Fingerpost Manual"}
	return errors.Join(os.MkdirAll(dir, 0o755), doc.GenManTree(root, header, dir))
}

func manDescription(c *cobra.Command) string {
	paragraphs := strings.Split(cmp.Or(c.Long, c.Short), "\n\n")
	for i, p := range paragraphs {
		if strings.HasPrefix(p, "  ") {
			paragraphs[i] = "```\n" + unindent(p) + "\n```"
		} else {
			paragraphs[i] = escapeMarkdown(p)
		}
	}
	return strings.Join(paragraphs, "\n\n")
}

func manOptions(c *cobra.Command) string {
	text := "\n\n# OPTIONS\n"
	if c.HasParent() {
		text += "The options of **" + c.Parent().CommandPath() + "** also apply.\n"
	}
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		name := "**--" + f.Name + "**"
		if f.Shorthand != "" {
			name = "**-" + f.Shorthand + "**, " + name
		}
		argument, meaning := pflag.UnquoteUsage(f)
		if hasDefault(f) {
			meaning += " (default: " + f.DefValue + ")"
		}
		text += "\n" + name + " " + escapeMarkdown(argument) + "\n: " + escapeMarkdown(meaning) + "\n"
	})
	return text
}

var escapeMarkdown = strings.NewReplacer(`\`, `\\`, "*", `\*`, "_", `\_`, "<", `\<`, "[", `\[`, "~", `\~`).Replace
