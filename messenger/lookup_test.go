package messenger_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/messenger"
)

func TestAMessengerHasTheRoutersLimitOfLookups(t *testing.T) {
	m := newMessenger(t, messenger.Options{})
	for i := range 100 {
		add(t, m, "all", fmt.Sprint("route:region/", i))
	}
	for i := range 99 {
		add(t, m, "region/*", fmt.Sprint("route:shop/", i))
	}
	add(t, m, "shop/*", "null")
	wantState(t, putTo(t, m, "all"), messenger.Accepted)

	add(t, m, "all", "route:shop/0")
	_, err := wait(t, putTo(t, m, "all"))
	if !errors.Is(err, messenger.ErrNoRoute) || !strings.Contains(err.Error(), "10,000 lookups") {
		t.Errorf("got %v, want the limit of lookups", err)
	}
}
