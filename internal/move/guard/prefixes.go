package guard

import (
	"slices"
	"strings"

	"github.com/fingerpost/fingerpost/routetable"
)

// These are the prefixes that ActiveMQ Classic announces. Qpid JMS keeps them when it reconnects to a
// broker that announces none, so the note of a home that has left Classic records them.
const (
	QueuePrefix = "queue://"
	TopicPrefix = "topic://"

	// PrefixesClause is the part of the note that records them.
	PrefixesClause = "prefixes " + QueuePrefix + " " + TopicPrefix
)

// HasPrefixes reports whether the note of a home's route records the prefixes.
func HasPrefixes(note string) bool { return slices.Contains(strings.Split(note, "; "), PrefixesClause) }

// HomeHasPrefixes reports whether one of a home's link routes records the prefixes.
func HomeHasPrefixes(table *routetable.Snapshot, home string) bool {
	routes, _ := table.LookupLink(home, false)
	return slices.ContainsFunc(routes.Matches, func(m routetable.Match) bool { return HasPrefixes(m.Route.Note) })
}

// WithPrefixes returns a note that records the prefixes, for [RetiredNote] to complete.
func WithPrefixes(note string) string {
	own := retiredPattern.ReplaceAllString(note, "")
	switch {
	case HasPrefixes(own):
		return own
	case own == "":
		return PrefixesClause
	}
	return own + "; " + PrefixesClause
}
