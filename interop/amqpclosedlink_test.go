package interop

import (
	"fmt"
	"testing"

	"github.com/Azure/go-amqp"
)

// rhea's session stops for good when its oldest unsettled delivery is 2,048 deliveries old.
func TestRheaMayCloseEachLinkAtOnce(t *testing.T) {
	const count = 2200
	for name, columns := range map[string]string{"a message route": "", "a link route": " ; mode=link"} {
		t.Run(name, func(t *testing.T) {
			mute := listenRaw(t, func(*rawDelivery) []byte { return nil })
			table := fmt.Sprintf("q --> amqp://%s/q\n", mute.addr)
			if columns != "" {
				table = "q --> " + startRouter(t, "behind", table).url() + "/q" + columns + "\n"
			}
			r := startRouter(t, "front", table)
			p := start(t, "rhea", nodeProgram, "rhea/linkpermessage.mjs", r.addr, "q", fmt.Sprint(count))
			if e := p.expect("done"); e.number("settled") != count || e.number("outcomes") != 0 {
				t.Errorf("got %v", e)
			}
		})
	}
}

func TestGoAMQPIsToldOfNoSuccessWhenItClosesItsLink(t *testing.T) {
	arrived := make(chan struct{}, 1)
	mute := listenRaw(t, func(*rawDelivery) []byte {
		arrived <- struct{}{}
		return nil
	})
	behind := startRouter(t, "behind", fmt.Sprintf("q --> amqp://%s/q\n", mute.addr))
	front := startRouter(t, "front", "q --> "+behind.url()+"/q ; mode=link\n")
	for _, r := range []*router{behind, front} {
		sender, err := dialGo(t, r.url()).NewSender(within(t), "q", nil)
		if err != nil {
			t.Fatal(err)
		}
		result := make(chan error, 1)
		go func() { result <- sender.Send(within(t), amqp.NewMessage([]byte("x")), nil) }()
		<-arrived
		if err := sender.Close(within(t)); err != nil {
			t.Fatal(err)
		}
		if err := <-result; err == nil {
			t.Errorf("at %s, Send reports success for a message without an outcome", r.addr)
		}
	}
}
