//go:build heavy

package interop

import (
	"fmt"
	"testing"
)

// rhea's session stops for good when its oldest unsettled delivery is 2,048 deliveries old.
func TestRheaMayCloseEachLinkAtOnce(t *testing.T) {
	t.Parallel()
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
			for range count / 100 { // On a busy machine the whole takes longer than one line may.
				p.expect("progress")
			}
			if e := p.expect("done"); e.number("settled") != count || e.number("outcomes") != 0 {
				t.Errorf("got %v", e)
			}
		})
	}
}
