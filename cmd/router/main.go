// Command router routes messages by a live table of names.
package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/fingerpost/fingerpost/internal/app"
	"github.com/fingerpost/fingerpost/internal/base/logqueue"
)

// Exit statuses.
const (
	exitFailure = 1
	exitUsage   = 2
)

// flags holds the command-line flags. Environment variables fill in the flags that are not given.
type flags struct {
	config, name, http  string
	state, relayKeys    string
	advertise, fanOut   string
	listen, tables      []string
	join                string
	joinNames           []string
	logLevel, logFormat string
	check, example      bool
}

const help = `Router is an AMQP 1.0 message router. It looks up the address of each message in a route table, and
sends a copy to every destination that matches. Use routectl to change the table while it runs.

Without flags it listens on amqp://127.0.0.1:5672 and http://127.0.0.1:8080. Without --config and
--table it loads tables/default.yaml, if that file exists. SIGHUP reloads the configuration. SIGTERM
or Ctrl-C shuts the router down gracefully.

Edits outlast a restart. Without --state they are stored in fingerpost-state/PORT, beside the
configuration file or else in the working directory. PORT is that of the first listener. A
configuration file keeps the directory that it first had.

To see what it does, run it with --example. It then has a small table with a fan-out, a canary and a
failover, and senders and hops of its own. The example listens on loopback only, and stores nothing.

Every flag but --check and --example has an environment variable, such as FINGERPOST_LISTEN for
--listen and FINGERPOST_LOG_LEVEL for --log-level. Separate the values of a list by commas. Flags
override the environment, which overrides the configuration file.

The exit status is 0 after a shutdown, 1 after a failure at run time, and 2 for a mistake in the
command line, the configuration or a table file. A crash also exits with 2. For a service manager,
FINGERPOST_NO_RESTART_STATUS names another status for such a mistake and for a port that is taken.`

// installedName is the program's name in the packages, where "router" would be too general.
const installedName = "fingerpost-router"

func main() {
	name := "router"
	status := 0
	if filepath.Base(os.Args[0]) == installedName {
		name = installedName
	}
	if err := command(name, &status).Execute(); err != nil {
		var text []byte
		for _, e := range app.Each(err) {
			text = fmt.Appendln(text, name+": "+e.Error())
		}
		printBounded(os.Stderr, text)
		status = statusForManager(cmp.Or(status, exitUsage), err)
	}
	os.Exit(status)
}

// command returns the router's command line. Running it stores the exit status in status.
func command(name string, status *int) *cobra.Command {
	var f flags
	cmd := &cobra.Command{
		Use: name, Short: "run an AMQP 1.0 message router", Long: help, Version: app.Version,
		Example: fmt.Sprintf(`  %[1]s --example
  %[1]s --listen amqp://127.0.0.1:5673 --table tables/router.yaml --state ./state
  %[1]s --name west --join amqp://hub.example --join-names COLOSSUS --join-names 'orders/*'
  %[1]s --config router.example.yaml --check`, name),
		Args: noArguments, SilenceUsage: true, SilenceErrors: true,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := noneEmpty(cmd.Flags()); err != nil {
				return err
			}
			f.environment(cmd)
			if f.example {
				if err := checkExampleFlags(cmd.Flags()); err != nil {
					return err
				}
			}
			for name, value := range map[string]*string{"log-level": &f.logLevel, "log-format": &f.logFormat} {
				if !cmd.Flags().Changed(name) {
					*value = "" // A default does not override the configuration file.
				}
			}
			*status, err = run(&f)
			return err
		},
	}
	cmd.SetFlagErrorFunc(badFlag)
	showPlainFlags(cmd)
	fl := cmd.Flags()
	fl.StringVar(&f.config, "config", "", "read the configuration from this YAML `FILE`")
	fl.StringVar(&f.name, "name", "", "`NAME` of this router in logs and status pages")
	fl.StringArrayVar(&f.listen, "listen", nil,
		"listen on this `URL`, such as amqp://127.0.0.1:5672 or ws://127.0.0.1:5673 (WebSocket); port 0 picks a free port; may be repeated")
	fl.StringVar(&f.http, "http", "",
		"`HOST:PORT` of the HTTP listener (console, /metrics, WebSockets), or off (default: 127.0.0.1:8080, but off with --listen or --config)")
	fl.StringArrayVar(&f.tables, "table", nil, "load this table `FILE`, and again when it changes; may be repeated")
	fl.StringVar(&f.state, "state", "",
		"persist the route table, its history and the node id in `DIR`, or off (default: fingerpost-state/PORT)")
	fl.StringVar(&f.advertise, "advertise", "",
		"the `URL` at which the other members of the cluster reach this router, in place of cluster.advertise")
	fl.StringVar(&f.join, "join", "",
		"make this router a site of the hub at `URL`, such as amqps://hub.example; needs --join-names")
	fl.StringArrayVar(&f.joinNames, "join-names", nil,
		"share the names that match this `PATTERN` with the hub of --join, such as 'orders/*'; may be repeated")
	fl.StringVar(&f.fanOut, "fan-out", "",
		"`MODE` for a fan-out of which one name has no receiver: strict holds the message, lenient skips that name (default: strict)")
	fl.StringVar(&f.relayKeys, "relay-keys", "",
		"serve the relay at /api/DOMAIN/relay/connect of the HTTP listener, with the access keys in `FILE`")
	fl.StringVar(&f.logLevel, "log-level", "info", "log `LEVEL`: debug, info, warn or error")
	fl.StringVar(&f.logFormat, "log-format", "text", "log `FORMAT`: text or json")
	fl.BoolVar(&f.check, "check", false, "validate the configuration and the table files, and exit")
	fl.BoolVar(&f.example, "example", false, "run a built-in table with senders and hops of its own, to try the console and routectl")
	return cmd
}

// plainValue hides the method IsBoolFlag of a flag's value, for which pflag prints --NAME[=true|false].
type plainValue struct{ pflag.Value }

// showPlainFlags has the help print a boolean flag as --NAME.
func showPlainFlags(cmd *cobra.Command) {
	help := cmd.HelpFunc()
	cmd.SetHelpFunc(func(c *cobra.Command, args []string) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				f.Value = plainValue{f.Value}
			}
		})
		help(c, args)
	})
}

// noArguments rejects positional arguments, and names the flags that take files.
func noArguments(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	return fmt.Errorf("unexpected argument %q: a table is given as --table FILE, a configuration as --config FILE; %s --help lists the flags",
		args[0], cmd.Name())
}

// badFlag adds a pointer to --help to a flag error.
func badFlag(cmd *cobra.Command, err error) error {
	return fmt.Errorf("%w: %s --help lists the flags", err, cmd.CommandPath())
}

// noneEmpty rejects a flag with an empty value. Such a value usually comes from an unset variable
// in a script, and would otherwise go unnoticed: an empty --state would silently use another directory.
func noneEmpty(flags *pflag.FlagSet) (err error) {
	flags.Visit(func(f *pflag.Flag) {
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		if slices.Contains(values, "") && err == nil {
			err = fmt.Errorf("--%s is empty: give a value, or leave it out", f.Name)
		}
	})
	return err
}

// environment fills the flags that were not given from FINGERPOST_ variables. An empty variable
// counts as unset.
func (f *flags) environment(cmd *cobra.Command) {
	for _, name := range []string{
		"config", "name", "http", "state", "advertise", "fan-out", "relay-keys", "log-level", "log-format",
		"listen", "table", "join", "join-names",
	} {
		v, ok := os.LookupEnv(variableOf(name))
		if !ok || v == "" || cmd.Flags().Changed(name) {
			continue
		}
		for _, part := range split(name, v) {
			cmd.Flags().Set(name, part)
		}
	}
}

// variableOf returns the name of a flag's environment variable.
func variableOf(flag string) string {
	return "FINGERPOST_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// split returns the values of one variable. Lists are separated by commas.
func split(name, v string) []string {
	switch name {
	case "listen", "table":
		return strings.Split(v, ",")
	case "join-names":
		return splitPatterns(v)
	}
	return []string{v}
}

// splitPatterns splits a list of patterns at its commas, and drops the spaces around each. A comma
// between braces belongs to its pattern, as in glob:eu/{a,b}.
func splitPatterns(list string) (patterns []string) {
	depth := 0
	start := 0
	for i, c := range list {
		switch {
		case c == '{':
			depth++
		case c == '}' && depth > 0:
			depth--
		case c == ',' && depth == 0:
			patterns = append(patterns, strings.TrimSpace(list[start:i]))
			start = i + 1
		}
	}
	return append(patterns, strings.TrimSpace(list[start:]))
}

// load reads the configuration file and overrides it with the flags.
func (f *flags) load() (app.Config, error) {
	if f.example {
		return f.exampleConfig()
	}
	var c app.Config
	if f.config != "" {
		var err error
		if c, err = app.ReadConfig(f.config); err != nil {
			return c, err
		}
	}
	f.override(&c)
	f.defaults(&c)
	return c, c.Environment(os.LookupEnv)
}

// override sets what the flags give.
func (f *flags) override(c *app.Config) {
	if f.name != "" {
		c.Name = f.name
	}
	if len(f.listen) > 0 {
		c.Listen(f.listen)
	}
	if len(f.tables) > 0 {
		c.Tables = f.tables
	}
	if f.state != "" {
		c.SetState(f.state)
	}
	if f.http != "" {
		c.ListenHTTP(f.http)
	}
	if f.advertise != "" {
		c.Advertise(f.advertise)
	}
	if f.join != "" {
		c.SetJoin(f.join)
	}
	if len(f.joinNames) > 0 {
		c.SetJoinNames(f.joinNames)
	}
	if f.fanOut != "" {
		c.SetFanOut(f.fanOut)
	}
	if f.relayKeys != "" {
		c.Relay.Keys = f.relayKeys
	}
	c.SetLog(app.Log{Level: f.logLevel, Format: f.logFormat})
}

// defaultTable is loaded if neither --config nor --table is given.
const defaultTable = "tables/default.yaml"

// defaultHTTP is the HTTP listener's address if neither --config nor --listen is given.
const defaultHTTP = "127.0.0.1:8080"

func (f *flags) defaults(c *app.Config) {
	if f.config == "" && len(f.listen) == 0 {
		if c.HTTP.Listen == "" {
			c.ListenHTTP(defaultHTTP)
		}
	}
	if len(c.Listeners) == 0 {
		c.ListenByDefault()
	}
	c.KeepStateByDefault(f.stateParent())
	if f.config == "" && len(f.tables) == 0 {
		if _, err := os.Stat(defaultTable); err == nil {
			c.Tables = []string{defaultTable}
		}
	}
}

// stateParent returns where the default state directory goes. systemd and the image name the only
// directory that the router can write to in STATE_DIRECTORY, which may be a list.
func (f *flags) stateParent() string {
	if named := filepath.SplitList(os.Getenv("STATE_DIRECTORY")); len(named) > 0 {
		return named[0]
	}
	return filepath.Dir(f.config) // That of "" is the working directory.
}

func run(f *flags) (int, error) {
	surviveClosedPipes()
	queue := logqueue.New(os.Stderr)
	defer queue.Flush(outputWait)
	h := app.NewQueuedLogHandler(queue)
	folded := app.Fold(h)
	defer folded.Flush()
	log := slog.New(folded)
	if f.check {
		c, err := f.load()
		if err == nil {
			err = app.Check(c)
		}
		if err != nil {
			return exitUsage, err
		}
		h.Use(c.Log)
		app.Warn(c, log)
		queue.Flush(outputWait)
		fmt.Println("good: " + f.read(c))
		return 0, nil
	}
	slog.SetDefault(log) // Libraries that use the package log must not block either.
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	var ready bytes.Buffer
	a, err := app.Start(f.load, log, &ready)
	if err != nil {
		if _, ok := errors.AsType[*app.ConfigError](err); ok {
			return exitUsage, err
		}
		return exitFailure, err
	}
	var applications runningExample
	defer applications.stopHops()
	if f.example {
		if err := applications.start(a, &ready); err != nil {
			a.Stop()
			return exitFailure, err
		}
	}
	queue.Flush(outputWait) // The log of the start comes before the lines that say "ready".
	printBounded(os.Stdout, ready.Bytes())
	ctx, cancel := context.WithCancel(context.Background())
	var governor sync.WaitGroup
	governor.Go(func() { a.Budget().Govern(ctx) })
	defer governor.Wait()
	defer cancel()
	untilEnd(signals, a, log)
	signal.Ignore(syscall.SIGHUP) // there is nothing to reload any more
	signal.Stop(signals)          // a second SIGTERM or SIGINT ends the program at once
	applications.stopSenders()
	a.Stop()
	return 0, nil
}

// untilEnd reloads the configuration on each SIGHUP, until a signal ends the program. Reloads are
// numbered in the log so that each is logged at once, because the log holds back a line that
// repeats the previous one.
func untilEnd(signals <-chan os.Signal, a *app.App, log *slog.Logger) {
	manager := supervisor{log}
	manager.ready("routing")
	defer manager.stopping()
	for reload := 1; ; reload++ {
		var s os.Signal
		select {
		case s = <-signals:
		case <-a.ShutdownAsked():
			s = syscall.SIGTERM
		}
		if s != syscall.SIGHUP {
			log.Info("shutting down: waiting for messages in flight", "signal", s.String(), "grace", a.Grace(), "spread", a.Spread())
			return
		}
		manager.reloading()
		if err := a.Reload(); err != nil {
			log.Error("reload refused, nothing was changed", "reload", reload, "error", err)
			manager.ready("routing; the last reload was refused, see the log")
		} else {
			log.Info("configuration reloaded", "reload", reload)
			manager.ready("routing")
		}
	}
}

// read lists the files that a configuration was read from.
func (f *flags) read(c app.Config) string {
	files := c.Tables
	if f.config != "" {
		files = append([]string{f.config}, files...)
	}
	if len(files) == 0 {
		return "no configuration file and no table"
	}
	return strings.Join(files, ", ")
}
