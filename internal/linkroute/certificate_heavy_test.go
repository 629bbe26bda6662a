//go:build heavy

package linkroute_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

func TestClientsWaitOnlyForTheFirstAnswer(t *testing.T) {
	b := &certBroker{delay: 3 * time.Second}
	certScene(t, func(w *certWorld) {
		early, _ := w.logIn(w.home, "alice", "s3cret")
		w.gets(wire.SASLOK, "PLAIN", alicePlain)
		early.loggedIn().begin()
		w.saw(b, checkWithCert, aliceWithCert, aliceWithCert)

		pass(10 * time.Minute)
		began := time.Now()
		w.gets(wire.SASLOK, "PLAIN", alicePlain)
		w.gets(wire.SASLOK, "PLAIN", alicePlain)
		w.wantEqual("the wait", time.Since(began), time.Duration(0))
		pass(b.delay)
		b.change(func() { w.wantEqual("the number of checks", strings.Count(fmt.Sprint(b.logins), "check"), 1) })

		pass(10 * time.Minute)
		b.change(func() { b.trustsCerts = true })
		w.gets(wire.SASLOK, "PLAIN", alicePlain)
		pass(0)
		w.gets(wire.SASLAuth, "PLAIN", guessedPlain)
	}, b, &certBroker{}) // A second address shortens the time for each dial.
}
