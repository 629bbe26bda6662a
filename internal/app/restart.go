package app

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"
)

// needRestart returns the changed configuration keys that take effect only after a restart.
func needRestart(old, now *Config) (keys []string) {
	add := func(key string, a, b any) {
		keys = appendChanged(keys, key, reflect.ValueOf(a), reflect.ValueOf(b))
	}
	add("name", old.Name, now.Name)
	if old.stateChoice.byDefault == "" || now.stateChoice.byDefault == "" {
		add("state", cmp.Or(old.State, old.stateChoice.unmade), now.State)
	}
	add("listeners", withoutFiles(old.Listeners), withoutFiles(now.Listeners))
	add("http", fixedHTTP(old.HTTP), fixedHTTP(now.HTTP))
	before := old.Relay
	after := now.Relay
	// The relay's access keys change without a restart.
	before.Keys = ""
	after.Keys = ""
	add("relay", before, after)
	mesh := old.Mesh
	wanted := now.Mesh
	for _, m := range []*Mesh{&mesh, &wanted} { // These change without a restart.
		m.Admins = nil
		m.Tenants = nil
		m.Authenticated = nil
	}
	add("mesh", mesh, wanted)
	add("events", old.Events, now.Events)
	x := old.Components
	y := now.Components
	for _, z := range []*Components{&x, &y} { // A reload reads these files again.
		z.File = ""
		z.TLS = withoutCertificate(HTTP{TLS: z.TLS}).TLS
		z.GenesisTLS = withoutCertificate(HTTP{TLS: z.GenesisTLS}).TLS
		z.JWKS = JWKS{}
		z.TokenReview = TokenReview{}
	}
	add("components", x, y)
	// Setting the file turns the component broker on.
	add("components.file", old.Components.File == "", now.Components.File == "")
	add("join", old.Join, now.Join)
	add("cluster", old.Cluster, now.Cluster)
	add("nats", old.NATS, now.NATS)
	a := old.Limits
	b := now.Limits
	for _, l := range []*Limits{&a, &b} { // These limits change without a restart.
		l.Connections = 0
		l.ConnectionsPerHost = 0
		l.Sessions = 0
		l.Links = 0
	}
	add("limits.spool", a.spool(), b.spool())
	// The spool was compared by its effective value.
	a.Spool = nil
	b.Spool = nil
	add("limits", a, b)
	return keys
}

// appendChanged appends the innermost keys at a path in which two parts of a configuration differ.
func appendChanged(keys []string, path string, a, b reflect.Value) []string {
	switch t := a.Type(); {
	case saySame(a.Interface(), b.Interface()):
	// For TLS, only its presence needs a restart.
	case t.Kind() == reflect.Struct && t != reflect.TypeFor[TLS]():
		for i := range t.NumField() {
			if key := t.Field(i).Tag.Get("yaml"); key != "" {
				keys = appendChanged(keys, path+"."+key, a.Field(i), b.Field(i))
			}
		}
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Struct && a.Len() == b.Len():
		for i := range a.Len() {
			keys = appendChanged(keys, fmt.Sprintf("%s[%d]", path, i), a.Index(i), b.Index(i))
		}
	case !slices.Contains(keys, strings.TrimSuffix(path, "File")): // See mergeSecretKeys.
		keys = append(keys, path)
	}
	return keys
}

// saySame reports whether two parts of a configuration are the same when written as YAML. So
// pointers are followed, and an empty list equals a missing one.
func saySame(a, b any) bool {
	x, errX := yaml.Marshal(a)
	y, errY := yaml.Marshal(b)
	return errX == nil && errY == nil && slices.Equal(x, y)
}

// keepListeners returns the open listeners, with the TLS files that a new configuration names for
// them. Listeners with the same URL, which have port 0, are matched in order.
func keepListeners(open, wanted []Listener) []Listener {
	open = slices.Clone(open)
	wanted = slices.Clone(wanted)
	for i := range open {
		at := slices.IndexFunc(wanted, func(w Listener) bool { return w.URL == open[i].URL })
		if at >= 0 && open[i].secure() {
			open[i].TLS = wanted[at].TLS
			wanted = slices.Delete(wanted, at, at+1)
		}
	}
	return open
}

// keepHTTP returns the wanted HTTP settings, but keeps the current value of each setting that the
// open listener cannot change.
func keepHTTP(open, wanted HTTP) HTTP {
	if open.Listen != wanted.Listen || (open.TLS == TLS{}) != (wanted.TLS == TLS{}) {
		wanted.Listen = open.Listen
		wanted.TLS = open.TLS
	}
	wanted.Origins = open.Origins
	wanted.ProxyProtocol = open.ProxyProtocol
	return wanted
}

// fixedHTTP returns the HTTP settings that change only with a restart.
func fixedHTTP(h HTTP) HTTP {
	return withoutCertificate(HTTP{Listen: h.Listen, TLS: h.TLS, Origins: h.Origins, ProxyProtocol: h.ProxyProtocol})
}

// withoutCertificate replaces the names of the TLS files with a placeholder, and clears requireCert,
// since they change without a restart.
func withoutCertificate(h HTTP) HTTP {
	h.TLS.RequireCert = false
	if h.TLS != (TLS{}) {
		h.TLS = TLS{Cert: "one", Key: "one"}
	}
	return h
}

// withoutFiles clears the listeners' TLS files, which change without a restart.
func withoutFiles(list []Listener) []Listener {
	list = slices.Clone(list)
	for i := range list {
		list[i].TLS = TLS{}
	}
	return list
}
