//go:build heavy

package interop

import (
	"fmt"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
)

func TestMembersJoinWhereClientsMustLogIn(t *testing.T) {
	t.Parallel()
	released := buildReleasedRouter(t, lastRelease)
	f := &fortress{dir: t.TempDir()}
	f.userAdd(t, "s3cret", "ada", "--role", "admin")
	login := []string{"--user", "ada", "--password-file", scratchFile(t, "password", "s3cret")}
	x := prepareAddressSpace(t, fmt.Sprintf("users: %q\n", f.path("users.yaml")))
	x.startProgram(0, released)
	x.start(1)
	x.start(2)
	var sessions []*amqp.Session
	var receivers []*amqp.Receiver
	for i, r := range x.routers {
		eventually(t, "a router is connected to the others", func() bool {
			return len(connectedMember.FindAllString(r.ctl(t, append(login, "hops")...), -1)) == 2
		})
		sessions = append(sessions, teamsRouter{r.addr}.as(t, "ada"))
		receivers = append(receivers, attachReceiver(t, sessions[i], fmt.Sprint("at/", i)))
	}
	for i, receiver := range receivers {
		sender := attachSender(t, sessions[(i+1)%3], receiver.Address())
		outcomes := sendAll(t, sender, messageWithID("hello"))
		acceptNext(t, receiver)
		wantAllOutcomes(t, "between members", inWords(outcomes()), "accepted")
	}
	for _, r := range x.routers {
		for _, o := range []*amqp.ConnOptions{nil, {SASLType: amqp.SASLTypeAnonymous()}} {
			if conn, err := amqp.Dial(within(t), r.url(), o); err == nil {
				conn.Close()
				t.Errorf("%s admits a stranger", r.addr)
			}
		}
		if _, stderr, _ := r.tryCtl(t, "add", "a", "null"); !strings.Contains(stderr, "requires a login, also on its own machine: give a user") {
			t.Errorf("a local routectl prints %q", stderr)
		}
	}
}
