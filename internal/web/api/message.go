package api

import (
	"crypto/rand"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// testMessage is the body of POST messages.
type testMessage struct {
	Address    string         `json:"address"`
	Subject    string         `json:"subject"`
	Body       string         `json:"body"`
	Properties map[string]any `json:"properties"`
}

const (
	// maxMessageBytes limits the JSON body, so that the encoded message fits an inlet.
	maxMessageBytes = 512 << 10
	outcomeTimeout  = 10 * time.Second // also the message's time to live
)

// encode returns the message with a new id.
func (t *testMessage) encode() (id string, payload []byte, err error) {
	if t.Address == "" {
		return "", nil, admin.Refuse(http.StatusBadRequest, `address is missing: send {"address": "NAME", "body": "TEXT"}`)
	}
	id = rand.Text()
	m := wire.Message{
		Header:     &wire.Header{TTL: uint32(outcomeTimeout.Milliseconds()), HasTTL: true},
		Properties: &wire.Properties{MessageID: id, To: t.Address, HasTo: true, Subject: t.Subject, HasSubject: t.Subject != ""},
		Value:      t.Body, HasValue: true,
	}
	for _, name := range slices.Sorted(maps.Keys(t.Properties)) {
		switch value := fromJSON(t.Properties[name]).(type) {
		case []any, map[string]any:
			return "", nil, admin.Refuse(http.StatusBadRequest, "the property %.100q must be a string, a number or a boolean", name)
		default:
			m.ApplicationProperties = append(m.ApplicationProperties, wire.KV{Key: name, Value: value})
		}
	}
	payload, err = m.Append(nil)
	return id, payload, err
}

// sendMessage routes one message with the caller's permissions, and replies with its outcome.
func (c *call) sendMessage() error {
	var t testMessage
	if err := c.decode(&t, maxMessageBytes); err != nil {
		return err
	}
	id, payload, err := t.encode()
	if err != nil {
		return err
	}
	results := make(chan map[string]any, 1)
	inlet := c.node.NewInlet(dataplane.InletOptions{Account: c.account, IsClient: true})
	err = inlet.Send(payload, func(o dataplane.Outcome) {
		result := map[string]any{"outcome": o.Kind.String()}
		if o.State != nil && o.State.Error != nil {
			result["condition"] = string(o.State.Error.Condition)
			result["description"] = o.State.Error.Description
		}
		results <- result
	})
	if err != nil {
		return admin.Refuse(http.StatusBadRequest, "send the message: %v", err)
	}
	inlet.Flush()
	var result map[string]any
	select {
	case result = <-results:
	case <-time.After(outcomeTimeout):
		result = map[string]any{
			"outcome": "unknown",
			"description": "no receiver has settled the message within " + outcomeTimeout.String() +
				", its time to live: it expires, unless a receiver holds it already",
		}
	case <-c.request.Context().Done():
		return nil
	}
	warnOfPasted(result, t.Address)
	result["messageId"] = id
	result["ms"] = time.Since(c.began).Seconds() * 1000
	return c.reply(http.StatusOK, result)
}
