package main

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"os"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"github.com/fingerpost/fingerpost/internal/app"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/leaks"
)

func TestMain(m *testing.M) { leaks.Main(m) }

func TestAnEmptyFlagIsRefused(t *testing.T) {
	for _, c := range []struct {
		name, want string
		args       []string
	}{
		{"nothing given", "", nil},
		{"values", "", []string{"--state", "s", "--table", "a", "--table", "b,c"}},
		{"an empty state", "--state is empty: give a value, or leave it out", []string{"--state="}},
		{"an empty table", "--table is empty: give a value, or leave it out", []string{"--table", ""}},
		{"one of two tables", "--table is empty: give a value, or leave it out", []string{"--table", "a", "--table", ""}},
	} {
		t.Run(c.name, func(t *testing.T) {
			cmd := &cobra.Command{}
			cmd.Flags().String("state", "", "")
			cmd.Flags().StringArray("table", nil, "")
			if err := cmd.Flags().Parse(c.args); err != nil {
				t.Fatal(err)
			}
			got := ""
			if err := noneEmpty(cmd.Flags()); err != nil {
				got = err.Error()
			}
			if got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestArgumentsAreRefused(t *testing.T) {
	if err := noArguments(nil, nil); err != nil {
		t.Error(err)
	}
	const want = `unexpected argument "tables/router.yaml": a table is given as --table FILE, a configuration as --config FILE; router --help lists the flags`
	if err := noArguments(&cobra.Command{Use: "router"}, []string{"tables/router.yaml"}); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestABadFlagSaysWhereToLook(t *testing.T) {
	cmd := &cobra.Command{Use: "router", SilenceErrors: true, SilenceUsage: true}
	cmd.SetFlagErrorFunc(badFlag)
	cmd.SetArgs([]string{"--lisen", "amqp://127.0.0.1:1"})
	const want = "unknown flag: --lisen: router --help lists the flags"
	if err := cmd.Execute(); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestAnEmptyVariableIsNone(t *testing.T) {
	t.Setenv("FINGERPOST_STATE", "")
	t.Setenv("FINGERPOST_TABLE", "")
	t.Setenv("FINGERPOST_LISTEN", "amqp://a:1,amqp://b:2")
	cmd, f := &cobra.Command{}, flags{}
	cmd.Flags().StringVar(&f.state, "state", "", "")
	cmd.Flags().StringArrayVar(&f.tables, "table", nil, "")
	cmd.Flags().StringArrayVar(&f.listen, "listen", nil, "")
	f.environment(cmd)
	if f.state != "" || len(f.tables) != 0 || len(f.listen) != 2 {
		t.Errorf("got %+v", f)
	}
}

// Each reload is answered in the log at once, also where several follow one another, and the end is told.
func TestEachSignalIsAnsweredInTheLog(t *testing.T) {
	var log bytes.Buffer
	folded := app.Fold(slog.NewTextHandler(&log, nil))
	defer folded.Flush()
	logger := slog.New(folded)
	var bad error
	a, err := app.Start(func() (app.Config, error) { return app.Config{}, bad }, logger, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Stop()
	signals := make(chan os.Signal, 4)
	signals <- syscall.SIGHUP
	signals <- syscall.SIGHUP
	signals <- syscall.SIGTERM
	untilEnd(signals, a, logger)
	bad = errors.New("line 1: unknown key")
	signals <- syscall.SIGHUP
	signals <- syscall.SIGHUP
	signals <- syscall.SIGTERM
	untilEnd(signals, a, logger)
	for _, want := range []string{
		"msg=ready name=", `msg="configuration reloaded" reload=1`, `msg="configuration reloaded" reload=2`, "signal=terminated grace=10s",
		`nothing was changed" reload=1 error="line 1: unknown key"`, `nothing was changed" reload=2 error=`,
	} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("got %s, want %s", log.String(), want)
		}
	}
}

func TestMembersShareAFileAndAdvertiseByFlag(t *testing.T) {
	const member = "state: state\nlisteners: [{url: 'amqp://0.0.0.0:5672'}]\ncluster: {name: east}\n"
	for _, c := range []struct{ name, config, advertise, want string }{
		{"the variable completes the file", member, "amqp://a.example:5672", ""},
		{"without it the address is missing", member, "", "cluster.advertise: it is missing"},
		{"a mistake is reported of the flag", member, "a.example", `--advertise: "a.example": write amqp://HOST:PORT`},
		{"it needs a cluster", "state: state\n", "amqp://a.example:5672", "cluster.name: it is missing"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			if err := os.WriteFile("router.yaml", []byte(c.config), 0o600); err != nil {
				t.Fatal(err)
			}
			t.Setenv("FINGERPOST_ADVERTISE", c.advertise)
			cmd := command("router", new(int))
			cmd.SetArgs([]string{"--config", "router.yaml", "--check"})
			if err := cmd.Execute(); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestTheFlagsAndVariablesOfAJoin(t *testing.T) {
	const file = "join: {url: 'amqp://file.example', names: [A, B]}\n"
	for _, c := range []struct {
		name, config  string
		flags         []string
		url, patterns string // the variables
		want          app.Join
	}{
		{name: "the file alone", config: file, want: app.Join{URL: "amqp://file.example", Names: []string{"A", "B"}}},
		{
			name: "a variable replaces only its own key", config: file, url: "amqp://env.example",
			want: app.Join{URL: "amqp://env.example", Names: []string{"A", "B"}},
		},
		{
			name: "commas separate the names, except between braces", url: "amqp://env.example", patterns: "C, glob:{eu,uk}/*,D",
			want: app.Join{URL: "amqp://env.example", Names: []string{"C", "glob:{eu,uk}/*", "D"}},
		},
		{
			name: "flags replace the variables and the file", config: file, url: "amqp://env.example", patterns: "C",
			flags: []string{"--join", "amqp://flag.example", "--join-names", "E", "--join-names", "F"},
			want:  app.Join{URL: "amqp://flag.example", Names: []string{"E", "F"}},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			if err := os.WriteFile("router.yaml", []byte(c.config), 0o600); err != nil {
				t.Fatal(err)
			}
			t.Setenv("FINGERPOST_JOIN", c.url)
			t.Setenv("FINGERPOST_JOIN_NAMES", c.patterns)
			cmd := command("router", new(int))
			cmd.SetArgs(append(c.flags, "--config", "router.yaml", "--check"))
			if err := cmd.Execute(); err != nil {
				t.Fatal(err)
			}
			f := flags{config: "router.yaml"}
			f.join, _ = cmd.Flags().GetString("join")
			f.joinNames, _ = cmd.Flags().GetStringArray("join-names")
			if got, err := f.load(); err != nil || !reflect.DeepEqual(got.Join, c.want) {
				t.Errorf("got %q and %v, want %q", got.Join, err, c.want)
			}
		})
	}
}

func TestAMistakeInAJoinNamesItsFlag(t *testing.T) {
	t.Chdir(t.TempDir())
	for line, want := range map[string]string{
		"--check --join amqp://hub":                            "--join: the site shares no name",
		"--check --join-names NEWS":                            "--join-names: there is no hub",
		"--check --join amqp://hub --join-names rpc:add":       "--join-names: ",
		"--check --join amqp://localhost --join-names NEWS":    "--join: amqp://localhost is this router",
		"--example --join amqp://127.0.0.1:1 --join-names pay": "leave out --join",
	} {
		cmd := command("router", new(int))
		cmd.SetArgs(strings.Fields(line))
		if err := cmd.Execute(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}
