package app

import (
	"fmt"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

// Source is a queue of a broker that the router pulls from.
type Source struct {
	// Name is the source's name in `routectl source list` and in the log. Default: required.
	Name string `yaml:"name"`
	// URL is the broker and the queue, such as `amqp://broker//queues/in`. The login comes from
	// `hops`. Default: required.
	URL string `yaml:"url"`
	// To is the name by which the messages are routed. Default: each message's own `to`.
	To string `yaml:"to"`
	// Selector is a JMS selector that the broker is asked to apply.
	Selector string `yaml:"selector" form:"verbatim"`
	// Capabilities are the capabilities of the link's source, such as `[topic]` for a topic at
	// ActiveMQ Artemis.
	Capabilities nameList `yaml:"capabilities"`
	// Member is the `name` of the only router that runs the source. Default: one of the members
	// whose entries have this `name` and `url`.
	Member string `yaml:"member"`
	// Prefetch is the maximum number of unsettled messages that the router holds from the source.
	// Default: as many as the receivers can take.
	Prefetch int `yaml:"prefetch"`
	// DetachWhenIdle detaches the source's link while `to` has no receiver, so that a queue with a
	// single active consumer can serve another consumer. Detaching deletes an auto-delete queue.
	// Default: false.
	DetachWhenIdle bool `yaml:"detachWhenIdle"`
	// Carry makes the source a [carrier](sources.md#carriers), which forwards a queue's messages to
	// the new broker of the address `to`. Default: false.
	Carry bool `yaml:"carry"`
}

// nameList is a list of names. It may also be written as the route column is: one text with commas.
type nameList []string

// UnmarshalYAML reads either form.
func (l *nameList) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind != yaml.ScalarNode {
		return n.Decode((*[]string)(l))
	}
	*l = strings.FieldsFunc(n.Value, func(r rune) bool { return r == ',' || r == ' ' })
	return nil
}

func (c *Config) sources() (all []dataplane.Source) {
	for _, s := range c.Sources {
		all = append(all, dataplane.Source{
			Name: s.Name, URL: s.URL, To: s.To, Selector: s.Selector, Capabilities: s.Capabilities, Member: s.Member,
			Prefetch: s.Prefetch, DetachWhenIdle: s.DetachWhenIdle, Carry: s.Carry,
		})
	}
	return all
}

func (c *Config) checkSources() error {
	var all faults
	sources := c.sources()
	for i, s := range sources {
		key, err := s.Check()
		if err == nil && slices.ContainsFunc(sources[:i], func(o dataplane.Source) bool { return o.Name == s.Name }) {
			key = "name"
			err = fmt.Errorf("another source is named %s: give each its own name", s.Name)
		}
		if err != nil {
			all.add(c.at(fmt.Sprintf("sources[%d].%s", i, key), err))
		}
	}
	return all.err()
}
