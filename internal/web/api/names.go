package api

import (
	"encoding/json"
	"net/http"

	"github.com/fingerpost/fingerpost/internal/admin"
)

type listedName struct {
	Pattern string        `json:"pattern"`
	Rate    float64       `json:"rate"`
	Routes  []listedRoute `json:"routes"`
	HasMore bool          `json:"hasMore"`
}

func (c *call) listNames() error {
	q, err := c.beginPage()
	if err != nil {
		return err
	}
	page, total, err := admin.Names(c.core, c.caller, q)
	if err != nil {
		return err
	}
	names := make([]listedName, len(page))
	for i, name := range page {
		names[i] = listedName{Pattern: name.Pattern, Rate: name.Rate, HasMore: name.HasMore}
		for _, r := range name.Routes {
			names[i].Routes = append(names[i].Routes, listedRoute(r))
		}
	}
	return c.replyPage(names, q.Offset+len(page), total)
}

// Picture gathers what the console draws, which may wait for other members. The function that it returns
// waits for none. Its result includes the routes and links of a name and of a pattern; both may be empty.
type Picture func(name, pattern string) (draw func() json.RawMessage)

// SetPicture must be called before the API serves requests.
func (a *API) SetPicture(picture Picture) { a.picture = picture }

func (c *call) showPicture() error {
	if c.picture == nil {
		return admin.Refuse(http.StatusNotFound, "this router has no console")
	}
	var draw func() json.RawMessage
	c.waitForMembers(func() { draw = c.picture(c.text("name"), c.text("pattern")) })
	return c.reply(http.StatusOK, draw())
}
