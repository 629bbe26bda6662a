package main

import (
	"os"
	"testing"
)

func TestANewStateDirectoryIsNamedAfterTheFirstListener(t *testing.T) {
	const file = "etc/router.yaml"
	for _, c := range []struct {
		name, config, ofService string
		flags                   flags
		want                    string
	}{
		{name: "nothing given", want: "fingerpost-state/5672"},
		{name: "two listeners", flags: flags{listen: []string{"amqp://localhost:7001", "amqp://localhost:7002"}}, want: "fingerpost-state/7001"},
		{name: "a scheme's own port", flags: flags{listen: []string{"rembus+ws://0.0.0.0"}}, want: "fingerpost-state/8338"},
		{name: "another host", flags: flags{listen: []string{"amqp://127.0.0.2"}}, want: "fingerpost-state/5672-127.0.0.2"},
		{name: "a host of IPv6", flags: flags{listen: []string{"amqp://[FD00::1]:7001"}}, want: "fingerpost-state/7001-fd00__1"},
		{name: "port 0", flags: flags{listen: []string{"amqp://127.0.0.1:0"}}},
		{name: "the example", flags: flags{example: true}},
		{name: "off", flags: flags{state: "off"}},
		{name: "a directory with that name", flags: flags{state: "./off"}, want: "./off"},
		{name: "a file", config: "name: a", flags: flags{config: file}, want: "etc/fingerpost-state/5672"},
		{name: "a member", config: "cluster: {name: a, advertise: 'amqp://127.0.0.1:7001'}", flags: flags{config: file}, want: "etc/fingerpost-state/7001"},
		{name: "off in a file", config: "state: off", flags: flags{config: file}},
		{name: "off overrides a file", config: "state: mine", flags: flags{config: file, state: "off"}},
		{name: "a flag overrides off", config: "state: off", flags: flags{config: file, state: "mine"}, want: "mine"},
		{name: "a service", config: "name: a", ofService: "/var/lib/a:/var/lib/b", flags: flags{config: file}, want: "/var/lib/a/fingerpost-state/5672"},
		{name: "a service's own choice", config: "state: mine", ofService: "/var/lib/a", flags: flags{config: file}, want: "etc/mine"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			t.Setenv("STATE_DIRECTORY", c.ofService)
			if err := os.Mkdir("etc", 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(file, []byte(c.config), 0o600); err != nil {
				t.Fatal(err)
			}
			if got, err := c.flags.load(); err != nil || got.State != c.want {
				t.Errorf("got %q and %v, want %q", got.State, err, c.want)
			}
		})
	}
}
