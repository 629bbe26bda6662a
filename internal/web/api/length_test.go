package api

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
)

// unwantedBody fails the test if the client is asked to send it.
type unwantedBody struct{ t *testing.T }

func (b unwantedBody) Read([]byte) (int, error) {
	b.t.Error("the router has asked for the body")
	return 0, http.ErrBodyNotAllowed
}

func TestABodyThatIsAnnouncedAsTooLargeIsNotRead(t *testing.T) {
	r := newRouter(t)
	client := &http.Client{Transport: &http.Transport{ExpectContinueTimeout: time.Minute, DisableKeepAlives: true}}
	for _, x := range []struct {
		method, path, mediaType string
		limit                   int64
	}{{"PUT", "table", arrowType, admin.MaxLoadBytes}, {"POST", "routes", jsonType, maxJSONBytes}} {
		request, err := http.NewRequestWithContext(t.Context(), x.method, r.url+Prefix+x.path, unwantedBody{t})
		r.check(err)
		request.ContentLength = x.limit + 1
		request.Header.Set("Content-Type", x.mediaType)
		request.Header.Set("Expect", "100-continue")
		response, err := client.Do(request)
		r.check(err)
		response.Body.Close()
		if response.StatusCode != http.StatusRequestEntityTooLarge {
			t.Errorf("%s %s: got %s", x.method, x.path, response.Status)
		}
	}
}

func TestLongListsAreRefusedBeforeTheyAreDecoded(t *testing.T) {
	list := func(item string, n int) string { return "[" + strings.Repeat(item+",", n-1) + item + "]" }
	const split = `{"operation":"SPLIT","pattern":"a","addresses":["b","c","d"],"weights":[1,2,3]}`
	for _, c := range []struct {
		name, ops string
		isRefused bool
	}{
		{"one long list", list("0", 2_900_000), true},
		{"one entry too many", list("0", maxEntries+1), true},
		{"many short lists", list(list("0", 1000), 1000), true},
		{"one long object", "{" + strings.Repeat(`"k":0,`, maxEntries) + `"k":0}`, true},
		{"deep lists, which the decoder refuses", strings.Repeat("[", 2_000_000), false},
		{"the largest APPLY", list(split, 100_000), false},
		{"marks in a string", `"\"` + strings.Repeat("[,", maxItems) + `"`, false},
		{"stray marks, which the decoder reports", "]]],,:", false},
	} {
		err := checkValues([]byte(`{"ops":` + c.ops + "}"))
		if (err != nil) != c.isRefused || (err != nil && !strings.Contains(err.Error(), "in all lists")) {
			t.Errorf("%s: got %v", c.name, err)
		}
	}
}
