package api

import (
	"net/http"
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
