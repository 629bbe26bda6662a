package survey

import (
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

func TestWhichNamesAWildcardMatches(t *testing.T) {
	for text, want := range map[string]bool{
		"n.# n.eu": true, "n.# n": true, "n.# n.eu.de": true, "n.> n.eu": true, "n.* n.eu": true, "#.de n.eu.de": true,
		"n.* n.eu.de": false, "n.* n": false, "n.# m.eu": false, "n.e* n.eu": false,
	} {
		if pattern, name, _ := strings.Cut(text, " "); Matches(pattern, name) != want {
			t.Errorf("%s: want %v", text, want)
		}
	}
}

func TestClassicsDelaysShowInAMessage(t *testing.T) {
	m := wire.Message{ApplicationProperties: wire.Map{{Key: "AMQ_SCHEDULED_DELAY", Value: int64(5000)}}, Value: "x", HasValue: true}
	head, _ := m.Append(nil)
	if got := ReadMessage(head, true).Uses; got != ClassicDelays {
		t.Errorf("got %v", got.Names())
	}
}
