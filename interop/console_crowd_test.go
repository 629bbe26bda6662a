//go:build heavy

package interop

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"
)

func TestTheConsoleDrawsANameAmongManyLongOnes(t *testing.T) {
	needsACore(t)
	r := &fortress{dir: t.TempDir()}
	long := "wholesale.billing." + strings.Repeat("very-long.", 8)
	table := rows("pay", "route:pay-v1", "lost", "route:nobody", long+"a."+long, "null", long+"b."+long, "null")
	url := startConsole(t, r, routerProgram, table, "http: {listen: '127.0.0.1:0'}\n")
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	conn, err := amqp.Dial(within(t), r.url(), nil)
	check(err)
	defer conn.Close()
	session, err := conn.NewSession(within(t), nil)
	check(err)
	connect := func(target, source string, messages int) {
		_, err := session.NewReceiver(within(t), source, &amqp.ReceiverOptions{Credit: 10, RequestedSenderSettleMode: amqp.SenderSettleModeSettled.Ptr()})
		check(err)
		sender, err := session.NewSender(within(t), target, nil)
		check(err)
		for range messages {
			check(sender.Send(within(t), amqp.NewMessage(nil), nil))
		}
	}
	for i := range 300 {
		name := fmt.Sprintf("billing.eu-west-1.tenant-%03d.invoices", i)
		connect(name, name, 3)
	}
	connect("pay", "pay-v1", 1)
	b := browser{start(t, "chromium", nodeProgram, "console/crowd.mjs", url, os.Getenv("SCREENSHOTS"))}
	b.pass("told apart")
	b.reach("done")
}
