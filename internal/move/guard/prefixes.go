package guard

import (
	"slices"
	"strings"
)

// These are the prefixes that ActiveMQ Classic announces. Qpid JMS keeps them when it reconnects to a
// broker that announces none, so the note of a home that has left Classic records them.
const (
	QueuePrefix = "queue://"
	TopicPrefix = "topic://"

	prefixesClause = "prefixes " + QueuePrefix + " " + TopicPrefix
)

// HasPrefixes reports whether the note of a home's route records the prefixes.
func HasPrefixes(note string) bool { return slices.Contains(strings.Split(note, "; "), prefixesClause) }

// WithPrefixes returns a note that records the prefixes, for [RetiredNote] to complete.
func WithPrefixes(note string) string {
	own := retiredPattern.ReplaceAllString(note, "")
	switch {
	case HasPrefixes(own):
		return own
	case own == "":
		return prefixesClause
	}
	return own + "; " + prefixesClause
}
