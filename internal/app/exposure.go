package app

import (
	"slices"
	"strings"
)

// exposure is a way into the router that needs no credentials.
type exposure struct {
	listener string
	allows   string // what a client without credentials can do there
	remedy   string
	public   bool // other hosts can use it
	chosen   bool // the configuration opens this AMQP port to ANONYMOUS on purpose
}

// warnOfExposures logs one warning for each way in that the operator may have overlooked.
func (a *App) warnOfExposures() {
	c := &a.config
	requiresLogins := c.requiresLogins()
	for _, e := range c.exposures() {
		switch {
		case !c.hasLogins() && e.public:
			a.log.Warn("there is no users file: anybody who reaches "+e.listener+" can "+e.allows, "do", e.remedy)
		case requiresLogins && !e.chosen:
			a.log.Warn("logins are required elsewhere, but "+e.listener+" is open: anybody who reaches it can "+e.allows, "do", e.remedy)
		}
	}
	h := &c.HTTP
	takesLogins := (c.hasLogins() && !c.httpAllowsAnonymous()) || h.Metrics == "login"
	if h.on() && takesLogins && h.TLS == (TLS{}) && !h.AllowInsecurePlain && isPublic(h.Listen, h.ProxyProtocol) {
		a.log.Warn("passwords for the pages of "+h.url()+" cross the network unencrypted", "do",
			"set http.tls, or http.allowInsecurePlain behind a TLS proxy")
	}
}

// requiresLogins reports whether any port of AMQP refuses ANONYMOUS.
func (c *Config) requiresLogins() bool {
	return (c.HTTP.on() && !c.httpAllowsAnonymous()) ||
		slices.ContainsFunc(c.Listeners, func(l Listener) bool { return !isRembus(l.URL) && !c.allowsAnonymous(l) })
}

func (c *Config) exposures() (all []exposure) {
	const requireLogins = "set users, and leave ANONYMOUS out of sasl"
	hasRembus := false
	for _, l := range c.Listeners {
		address, _ := listenAddress(l.URL) // The URL has been validated.
		e := exposure{listener: l.URL, public: isPublic(address, l.ProxyProtocol)}
		switch {
		case isRembus(l.URL):
			hasRembus = true
			if c.meshIsAuthenticated() {
				continue
			}
			e.allows = "publish, subscribe, and call and expose methods over Rembus"
			e.remedy = "set mesh.authenticated"
		case c.admitsAnybody(l):
			e.allows = c.anonymousRights(l.Direct)
			e.remedy = requireLogins
			e.chosen = true
		default:
			continue
		}
		all = append(all, e)
	}
	if c.HTTP.on() {
		all = append(all, c.httpExposures(hasRembus)...)
	}
	return append(all, c.componentExposures()...)
}

// anonymousRights says what ANONYMOUS may do over AMQP from another host.
func (c *Config) anonymousRights(direct bool) string {
	rights := "send to and receive from every plain address, which includes taking other clients' messages"
	switch strings.ToLower(c.AnonymousRole) {
	case "viewer":
		rights += ", and read the routing table"
	case "operator", "admin":
		rights += ", and change the routing table"
	}
	if direct {
		rights += ", and make the router dial any host"
	}
	return rights
}

// httpExposures lists what is open on the HTTP listener. What other hosts can use is one entry.
func (c *Config) httpExposures(hasRembus bool) (all []exposure) {
	url := c.HTTP.url()
	public := isPublic(c.HTTP.Listen, c.HTTP.ProxyProtocol)
	var allows, remedies []string
	add := func(what, remedy string) {
		allows = append(allows, what)
		remedies = append(remedies, remedy)
	}
	if c.httpAllowsAnonymous() && (public || !c.hasAnonymousListener()) {
		add("see routes and clients, and at /amqp "+c.anonymousRights(false), "set users, and leave ANONYMOUS out of http.sasl")
	}
	if hasRembus && !c.meshIsAuthenticated() {
		add("publish and call methods through the Rembus gateway", "set mesh.authenticated")
	}
	if c.Mesh.HTTPSubscribe {
		add("change what Rembus components subscribe to and expose", "turn off mesh.httpSubscribe")
	}
	if len(allows) > 0 {
		all = append(all, exposure{listener: url, allows: strings.Join(allows, "; "), remedy: strings.Join(remedies, "; "), public: public})
	}
	if c.Events.Tokens == "" && !isOff(c.TrustLoopback) && c.httpAllowsAnonymous() {
		all = append(all, exposure{
			listener: url + "/router/manager", allows: "send and receive events from this machine", remedy: "set events.tokens, or trustLoopback: false",
		})
	}
	return all
}

// componentExposures lists the open ports of the component broker. gRPC always needs credentials.
func (c *Config) componentExposures() (all []exposure) {
	if c.Components.File == "" {
		return nil
	}
	if at := c.Components.Genesis; isOn(at) {
		all = append(all, exposure{
			listener: "components.genesis " + at, public: !IsLoopbackAddress(at),
			allows: "send HTTP requests to components", remedy: "authenticate requests in the components, or in a proxy",
		})
	}
	return all
}
