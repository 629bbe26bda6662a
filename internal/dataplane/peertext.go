package dataplane

import (
	"strings"
)

// errorText returns the error of a rejection as "condition: description", or "".
func errorText(o Outcome) string {
	if o.State == nil || o.State.Error == nil || o.State.Error.Condition == "" {
		return ""
	}
	return strings.TrimSuffix(string(o.State.Error.Condition)+": "+o.State.Error.Description, ": ")
}

// maxPeerText bounds, in bytes, a text from a peer that the node repeats.
const maxPeerText = 1 << 10

// peerText returns a copy of a peer's text that is bounded and valid as an AMQP string.
func peerText(text string) string {
	return strings.Clone(strings.ToValidUTF8(text[:min(len(text), maxPeerText)], "\uFFFD"))
}
