package app

import (
	"errors"
	"slices"
	"strings"
)

// faults collects the errors of a configuration, without duplicates and in the order found, so that
// an operator sees all of them at once.
type faults []error

// add adds err, or each of its parts if it joins several errors.
func (f *faults) add(err error) {
	for _, e := range Each(err) {
		if !slices.ContainsFunc(*f, func(o error) bool { return o.Error() == e.Error() }) {
			*f = append(*f, e)
		}
	}
}

// err returns nil if there are no faults, the fault itself if there is only one, and otherwise all
// of them joined.
func (f faults) err() error {
	if len(f) == 1 {
		return f[0]
	}
	return errors.Join(f...)
}

// Each returns the errors that err joins, or err alone.
func Each(err error) []error {
	if err == nil {
		return nil
	}
	if c, ok := err.(*ConfigError); ok {
		err = c.Err
	}
	several, ok := err.(interface{ Unwrap() []error })
	if !ok || errors.Join(several.Unwrap()...).Error() != err.Error() { // It adds text of its own.
		return []error{err}
	}
	var all []error
	for _, e := range several.Unwrap() {
		all = append(all, Each(e)...)
	}
	return all
}

// unused returns warnings about settings that are allowed, but have no effect because another
// setting is missing.
func (c *Config) unused() (all []string) {
	if c.Relay.Keys != "" && !c.HTTP.on() {
		all = append(all, "relay.keys has no effect without an HTTP listener: give --http or http.listen")
	}
	if n := &c.NATS; !c.usesNATS() && (n.Listen != "" || strings.Contains(n.URL, "://")) {
		all = append(all, "nats has no effect without components: give components.file, or cluster.name for a cluster")
	}
	if x := &c.Components; (x.JWKS.File != "" || x.TokenReview.URL != "") && x.JWKS.Namespace+x.TokenReview.Namespace == "" {
		all = append(all, `components.jwks and components.tokenReview admit nobody without a namespace: give that of the components, or "*" for any`)
	}
	for _, l := range c.Listeners {
		if l.ProxyProtocol.From != nil && slices.Contains(l.SASL, "PLAIN") && l.TLS == (TLS{}) && !l.AllowInsecurePlain {
			all = append(all, l.URL+" offers no PLAIN to the clients of its load balancer, which are never local: use TLS, or set allowInsecurePlain: true")
		}
	}
	offersPlain := func(l Listener) bool {
		return !isRembus(l.URL) && (len(l.SASL) == 0 || slices.Contains(l.SASL, "PLAIN"))
	}
	if c.OAuth.on() && !slices.ContainsFunc(c.Listeners, offersPlain) {
		all = append(all, "oauth is set, but no AMQP listener offers PLAIN, by which clients present a token: add it to sasl")
	}
	return all
}
