package interop

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	events "github.com/fingerpost/fingerpost/messenger/event"
)

// A stopped process reads nothing, while its socket goes on taking events.
func TestRestartBringsWhatLayInTheSocketOfAKilledComponent(t *testing.T) {
	t.Parallel()
	_, page := startEvents(t, "events", "")
	mail := startComponent(t, page, "Mail", "--listen", "T")
	mail.heard() // it has subscribed
	shop := newManager(t, page, "Shop")
	runManager(t, shop)
	mail.freeze()
	const n = 100
	data := json.RawMessage(`"` + strings.Repeat("x", 60_000) + `"`)
	for i := range n {
		if _, err := shop.Put(t.Context(), &events.Event{ID: fmt.Sprint(i), Type: "T", Data: data}); err != nil {
			t.Fatal(err)
		}
	}
	mail.kill()
	ids := make(chan string, n)
	heir := newManager(t, page, "Mail")
	heir.Request("T", func(_ context.Context, e *events.Event) (*events.Response, error) {
		ids <- e.ID
		return nil, nil
	})
	runManager(t, heir)
	eventually(t, "all events have come again", func() bool { return len(ids) == n })
	for i := range n {
		if id := <-ids; id != fmt.Sprint(i) {
			t.Fatalf("event %s came in the place of %d", id, i)
		}
	}
}
