//go:build heavy

package messenger_test

import (
	"fmt"
	"testing"

	"github.com/fingerpost/fingerpost/messenger"
)

func TestManyNamesAtOneEndpoint(t *testing.T) {
	b := newBroker(t, "", "")
	alice := newMessenger(t, messenger.Options{})
	add(t, alice, "*", "amqp://"+b.addr()+"/$1")
	for i := range 2500 {
		if o, err := wait(t, put(t, alice, &messenger.Message{Address: fmt.Sprint("n", i)})); o.State != messenger.Accepted {
			t.Fatalf("name %d: %v %v", i, o.State, err)
		}
	}
}
