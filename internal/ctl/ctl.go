package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/fingerpost/fingerpost/internal/base/version"
)

// Env is the process environment of a command line.
type Env struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Getenv         func(string) string
	Terminal       bool // Stderr is a terminal, so progress may be shown
	Screen         bool // Stdout is a terminal whose output can be redrawn in place
}

// screenHeight returns how many lines the screen has.
func (e Env) screenHeight() int {
	const usual = 24
	f, isFile := e.Stdout.(*os.File)
	if !isFile {
		return usual
	}
	_, height, err := term.GetSize(int(f.Fd()))
	if err != nil || height == 0 {
		return usual
	}
	return height
}

// OSEnv is the environment of this process.
func OSEnv() Env {
	return Env{
		Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv,
		Terminal: isTerminal(os.Stderr), Screen: isTerminal(os.Stdout) && os.Getenv("TERM") != "dumb",
	}
}

func isTerminal(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// Run runs one command line and returns the exit status: 0 for success, 1 if the answer is no, 2
// for a usage error, and 3 if the router cannot be reached. An error is one line on env.Stderr.
func Run(ctx context.Context, argv []string, env Env) int {
	return (&run{env: env}).run(ctx, argv)
}

func (r *run) run(ctx context.Context, argv []string) int {
	root := r.root()
	root.SetArgs(argv)
	root.SetIn(r.env.Stdin)
	root.SetOut(r.env.Stdout)
	root.SetErr(r.env.Stderr)
	err := root.ExecuteContext(ctx)
	r.progress.stop()
	if text := errorText(err); text != "" {
		fmt.Fprintln(r.env.Stderr, "routectl: "+text)
	}
	if f, ok := errors.AsType[*fault](err); ok && len(f.details) > 0 {
		fmt.Fprintln(r.env.Stderr, strings.Join(f.details, "\n"))
	}
	return statusOf(err)
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	if f, ok := errors.AsType[*fault](err); ok && f.text == "" {
		return ""
	}
	if errors.Is(err, context.Canceled) {
		return "interrupted"
	}
	return oneLine(err.Error())
}

// run holds the global flags and the environment of one command line.
type run struct {
	env    Env
	url    string
	file   string
	output string
	tls    tlsFiles
	user   string

	passwordFile        string
	allowsInsecurePlain bool // the password may be sent unencrypted

	progress *progress // nil if none is shown

	management caller // set by tests; if nil, the flags choose the endpoint
}

func (r *run) root() *cobra.Command {
	var asksVersion bool
	root := &cobra.Command{
		Use:           "routectl",
		Short:         "manage a running router, or edit a table file",
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          arguments(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) error {
			if asksVersion {
				return r.printVersion()
			}
			c.SetOut(r.env.Stderr)
			c.HelpFunc()(c, nil)
			return usage("no command given")
		},
		PersistentPreRunE: func(c *cobra.Command, argv []string) error {
			r.showProgress(c, argv)
			return r.checkFlags(c)
		},
	}
	root.Flags().BoolVar(&asksVersion, "version", false, "print the version")
	f := root.PersistentFlags()
	f.StringVar(&r.url, "url", DefaultURL, "the router's `URL`: amqp[s]://[user:password@]host:port, or ws[s]://host:port[/path]")
	f.StringVar(&r.file, "file", "", "work on this table `FILE` instead of a router")
	f.StringVarP(&r.output, "output", "o", "table", "output `FORM`: table, wide, json or yaml")
	root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(outputForms, cobra.ShellCompDirectiveNoFileComp))
	f.StringVar(&r.tls.ca, "ca", "", "PEM `FILE` of the CAs that verify the router (default: the system's)")
	f.StringVar(&r.tls.cert, "cert", "", "PEM `FILE` of a client certificate; without a user it is the login")
	f.StringVar(&r.tls.key, "key", "", "PEM `FILE` of the private key of --cert")
	f.StringVar(&r.user, "user", "", "user `NAME` to log in as, if the URL has none")
	f.StringVar(&r.passwordFile, "password-file", "",
		"a `FILE` whose first line is the password, or a token (JWT), which needs no --user; - is standard input")
	f.BoolVar(&r.allowsInsecurePlain, "allow-insecure-plain", false, "send the password unencrypted to a remote router that has neither TLS nor SCRAM")
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if words := c.Flags().Args(); c.HasSubCommands() && len(words) > 0 { // The flag may be right for the command that was meant.
			return unknownCommand(c, words[0])
		}
		return usage("%s: %s --help lists the flags", flagText(err), c.CommandPath())
	})
	root.SetUsageTemplate(withoutGlobalFlags(root.UsageTemplate()))
	root.SetHelpTemplate("{{if .HasParent}}" + root.HelpTemplate() + "{{else}}" + rootHelp + "{{end}}")
	showPlainFlags(root)
	edits := editCommands(r.edit)
	for _, c := range edits {
		completeColumns(c)
		addIfRevision(c)
	}
	root.AddCommand(edits...)
	root.AddCommand(
		listCommand(r), r.warnOfPasted(explainCommand(r)),
		loadCommand(r), storeCommand(r), applyCommand(r),
		diffCommand(r), historyCommand(r), rollbackCommand(r), undoCommand(r), watchCommand(r), traceCommand(r),
		testCommand(r), lintCommand(r), ruleCommand(r), clusterCommand(r), componentCommand(r), sourceCommand(r),
		r.warnOfPasted(sendCommand(r)), r.warnOfPasted(recvCommand(r)), statusCommand(r), stateCommand(r), userCommand(r),
		connectionsCommand(r), linksCommand(r), peersCommand(r), hopsCommand(r), surveyCommand(r), unroutedCommand(r), topCommand(r), benchCommand(r), benchRelayCommand(r), relayVerbs(r),
		canaryCommand(r), moveCommand(r), retireCommand(r), drainCommand(r), undrainCommand(r), logLevelCommand(r), backupCommand(r), restoreCommand(r),
		versionCommand(r),
	)
	root.SetHelpCommand(helpCommand(root))
	root.InitDefaultCompletionCmd("completion")
	repairFishCompletion(root)
	for _, c := range root.Commands() {
		r.completeFromTable(c)
		if c.Name() == "completion" {
			c.Short = "print a shell completion script"
			c.Args = nil
			c.RunE = func(*cobra.Command, []string) error { return usage("completion: give bash, zsh or fish") }
		}
	}
	addLongHelp(root)
	groupCommands(root)
	return root
}

// withoutGlobalFlags changes the usage template of commands to refer to routectl --help for the
// global flags, instead of listing them.
func withoutGlobalFlags(template string) string {
	head, rest, _ := strings.Cut(template, "Global Flags:\n")
	_, tail, _ := strings.Cut(rest, "{{end}}")
	return head + "routectl --help tells you about --url, --output and the other global flags.{{end}}" + tail
}

// helpCommand is "help COMMAND". An unknown command is an error, and does not print the general
// help.
func helpCommand(root *cobra.Command) *cobra.Command {
	return &cobra.Command{
		Use:   "help [COMMAND]",
		Short: "show the help of a command",
		ValidArgsFunction: func(_ *cobra.Command, argv []string, _ string) (names []cobra.Completion, _ cobra.ShellCompDirective) {
			of, _, err := root.Find(argv)
			for _, c := range of.Commands() {
				if err == nil && c.IsAvailableCommand() {
					names = append(names, cobra.CompletionWithDesc(c.Name(), c.Short))
				}
			}
			return names, cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(_ *cobra.Command, argv []string) error {
			of, rest, _ := root.Find(argv) // It fails only at a root without Args.
			if len(rest) > 0 {
				return usage("help: %v", unknownCommand(of, rest[0]))
			}
			of.InitDefaultHelpFlag()
			return of.Help()
		},
	}
}

// outputForms are the values of -o.
var outputForms = []string{"table", "wide", "json", "yaml"}

func (r *run) checkFlags(c *cobra.Command) error {
	if !slices.Contains(outputForms, r.output) {
		return usage("-o %q: one of %s", r.output, strings.Join(outputForms, ", "))
	}
	urlGiven := c.Flags().Changed("url")
	if r.file != "" && urlGiven {
		return usage("--url and --file: give one of them")
	}
	if fromEnv := r.env.Getenv("ROUTECTL_URL"); fromEnv != "" && !urlGiven {
		r.url = fromEnv
	}
	for name, v := range map[string]*string{"user": &r.user, "password-file": &r.passwordFile, "ca": &r.tls.ca, "cert": &r.tls.cert, "key": &r.tls.key} {
		variable := "ROUTECTL_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
		if fromEnv := r.env.Getenv(variable); fromEnv != "" && !c.Flags().Changed(name) {
			*v = fromEnv
		}
	}
	return nil
}

// errNeedsRouter is the answer to --file of each command that works only on a running router.
func errNeedsRouter() error {
	return usage("--file: this command needs a router: give --url instead")
}

// endpoint returns the router to connect to. It refuses --file.
func (r *run) endpoint(ctx context.Context) (endpoint, error) {
	if r.file != "" {
		return endpoint{}, errNeedsRouter()
	}
	at, err := parseEndpoint(r.url, r.tls)
	if err != nil {
		return at, err
	}
	at.allowsInsecurePlain = r.allowsInsecurePlain
	return at, r.credentials(ctx, &at)
}

// editor opens the table that the flags name. With mustExist, a missing table file is an error.
// Otherwise the first change creates the file.
func (r *run) editor(ctx context.Context, mustExist bool) (editor, error) {
	if r.file != "" {
		return r.openLocal(r.file, mustExist)
	}
	t, err := r.router(ctx)
	if err != nil {
		return nil, err
	}
	return t, nil
}

// router connects to the running router. It refuses --file.
func (r *run) router(ctx context.Context) (*remote, error) {
	m, err := r.caller(ctx)
	return &remote{caller: m}, err
}

func versionCommand(r *run) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "print the version",
		Args:  arguments(cobra.ExactArgs(0)),
		RunE:  func(*cobra.Command, []string) error { return r.printVersion() },
	}
}

func (r *run) printVersion() error {
	v := buildVersion()
	return r.print(v, func(p *printer) { p.line("routectl " + v.Version + " " + v.Go + " " + v.Revision) })
}

type versionView struct {
	Version  string `json:"version"`
	Revision string `json:"revision"`
	Go       string `json:"go"`
}

func buildVersion() versionView {
	b := version.Current()
	return versionView{Version: b.Version, Revision: b.Revision, Go: runtime.Version()}
}

// arguments wraps a check of the arguments, so that its error shows the correct usage.
func arguments(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(c *cobra.Command, argv []string) error {
		if err := check(c, argv); err != nil {
			if c.HasSubCommands() {
				return unknownCommand(c, argv[0])
			}
			return usage("%s: %s: %s%s", c.Name(), countText(len(argv)), giveText(c), cmp.Or(boolFlagHint(c, argv), siblingText(c, len(argv))))
		}
		return nil
	}
}

// giveText returns a hint that shows a command's full name and its arguments.
func giveText(c *cobra.Command) string {
	path := strings.TrimPrefix(c.CommandPath(), "routectl ")
	_, arguments, hasArguments := strings.Cut(c.Use, " ")
	if !hasArguments {
		return path + " takes none"
	}
	return "give " + path + " " + arguments
}

func countText(n int) string {
	switch n {
	case 0:
		return "got no argument"
	case 1:
		return "got 1 argument"
	}
	return fmt.Sprintf("got %d arguments", n)
}

// boolFlagHint returns a hint for a user who wrote "--fallback yes", since a boolean flag takes a
// value only after "=".
func boolFlagHint(c *cobra.Command, argv []string) (hint string) {
	if !slices.ContainsFunc(argv, func(a string) bool {
		return slices.Contains([]string{"yes", "no", "true", "false", "on", "off"}, strings.ToLower(a))
	}) {
		return ""
	}
	c.Flags().Visit(func(f *pflag.Flag) {
		if f.NoOptDefVal == "true" {
			hint = fmt.Sprintf(" (--%s needs no value; to take it back: --%s=false)", f.Name, f.Name)
		}
	})
	return hint
}

// flagText rewords an error of the flag parser.
func flagText(err error) string {
	bad, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return err.Error()
	}
	want := ""
	switch bad.GetFlag().Value.Type() {
	case "int":
		want = "give a number"
	case "uint64":
		want = "give a number of 0 or more"
	case "bool":
		want = "give true or false"
	case "duration":
		want = "give a time with its unit, such as 500ms, 30s or 2m, up to 2562047h"
	default:
		return err.Error()
	}
	return fmt.Sprintf("--%s %q: %s", bad.GetFlag().Name, bad.GetValue(), want)
}

// caller connects to the router's management endpoint, unless a test has supplied one.
func (r *run) caller(ctx context.Context) (caller, error) {
	if r.management != nil {
		return r.management, nil
	}
	m, err := r.manager(ctx)
	if err != nil {
		return nil, err
	}
	return m, nil
}

// manager connects to the router's management endpoint.
func (r *run) manager(ctx context.Context) (*manager, error) {
	at, err := r.endpoint(ctx)
	if err != nil {
		return nil, err
	}
	return openManager(ctx, at)
}
