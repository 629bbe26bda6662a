package routetable

import (
	"slices"
	"strings"
	"testing"
)

func TestATopicURLIsAPlainNameUnlessARouteOfTheTopicTakesIt(t *testing.T) {
	type route struct {
		pattern, address string
		column           Column
	}
	star := route{"*", "amqp://b/$1", nil}
	for _, c := range []struct {
		name, to string
		routes   []route
		want     []string
	}{
		{"a wildcard takes it", "topic://news", []route{star}, []string{"amqp://b/topic://news"}},
		{"the scheme may be in capitals", "TOPIC://news", []route{star}, []string{"amqp://b/TOPIC://news"}},
		{"a topic without slashes stays ours", "topic:news", []route{star}, nil},
		{"another scheme stays ours", "rpc://news", []route{star}, nil},
		{"a literal route of the topic comes first", "topic://news", []route{star, {"topic://news", "amqp://t", nil}}, []string{"amqp://t"}},
		{"so does a topic pattern", "topic://news", []route{star, {"topic:**", "amqp://t", nil}}, []string{"amqp://t"}},
		{"so does the topic's fallback", "topic://news", []route{star, {"topic:**", "amqp://t", WithFallback(true)}}, []string{"amqp://t"}},
		{"a selector that declines does not", "topic://news", []route{star, {"topic:**", "amqp://t", WithSelector("a = 1")}}, []string{"amqp://b/topic://news"}},
		{"a tap of the topic stays", "topic://news", []route{star, {"topic:**", "amqp://t", WithOptional(true)}}, []string{"amqp://t", "amqp://b/topic://news"}},
		{"a plain fallback takes it", "topic://news", []route{{"*", "amqp://f", WithFallback(true)}}, []string{"amqp://f"}},
		{"a plain tap alone does not", "topic://news", []route{{"*", "amqp://f", WithOptional(true)}}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			table := New()
			for _, r := range c.routes {
				var columns []Column
				if r.column != nil {
					columns = append(columns, r.column)
				}
				if _, err := table.Add(r.pattern, r.address, columns...); err != nil {
					t.Fatal(err)
				}
			}
			s := table.Snapshot()
			groups, _, ok := s.Route(nil, Envelope{To: c.to, HasTo: true, Property: func(string) (string, bool) { return "", false }})
			var got []string
			for _, g := range groups {
				got = append(got, g.Matches[0].Result)
			}
			if !slices.Equal(got, c.want) || ok != (c.want != nil) {
				t.Errorf("got %v, %v, want %v", got, ok, c.want)
			}
			for _, g := range s.LookupInto(nil, c.to, nil) {
				if g.Pattern == "*" {
					t.Error("LookupInto, which allow lists use, matches a topic with a plain wildcard")
				}
			}
		})
	}
}

func TestExplainShowsBothReadingsOfATopicURL(t *testing.T) {
	table := New()
	for _, pattern := range []string{"*", "topic://news"} {
		if _, err := table.Add(pattern, "amqp://b"); err != nil {
			t.Fatal(err)
		}
	}
	if x := table.Snapshot().Explain("topic://sport", "", nil); len(x.Matches) != 1 || !x.Matches[0].Used || len(x.Near) != 0 {
		t.Errorf("without a route of the topic: got %+v, want the wildcard used", x)
	}
	if x := table.Snapshot().Explain("topic://news", "", nil); len(x.Matches) != 2 || !strings.Contains(x.Matches[0].Why, "not treated as a plain name") {
		t.Errorf("with a route of the topic: got %+v, want the wildcard unused", x)
	}
}
