package mesh

import (
	"crypto/subtle"
	"encoding/base64"
	"strings"
)

// credentials reads an Authorization header:
//
//	["Basic"] base64(NAME [":" SECRET])
//
// An empty secret is none.
func credentials(header string) (name, secret string, ok bool) {
	reason := strings.Fields(header)
	if len(reason) == 2 && strings.EqualFold(reason[0], "Basic") {
		reason = reason[1:]
	}
	if len(reason) != 1 {
		return "", "", false
	}
	text, err := base64.StdEncoding.DecodeString(reason[0])
	if err != nil {
		return "", "", false
	}
	name, secret, _ = strings.Cut(string(text), ":")
	return name, secret, true
}

// authenticate tells who an Authorization header says that it is: empty is anybody. refusal says why it is not taken. With a secret, it must be that of the name;
// without, the name must have no key, and the router take those who have proven nothing. A public key cannot be proven by HTTP.
func (m *Mesh) authenticate(header string) (name string, attested bool, refusal string) {
	if header == "" {
		if m.opts.Authenticated {
			return "", false, "authentication failed"
		}
		return "", false, ""
	}
	name, secret, ok := credentials(header)
	name = cleanName(name)
	if !ok || badName(name) != "" {
		return "", false, "authentication failed"
	}
	key, err := m.keys.find(name)
	switch {
	case err != nil:
		m.opts.Log.Error("the key of a component cannot be read", "component", name, "error", err)
		return "", false, "authentication failed"
	case secret == "" && (key != nil || m.opts.Authenticated):
		return "", false, "authentication failed"
	case secret != "" && (key == nil || key.secret == "" || subtle.ConstantTimeCompare([]byte(key.secret), []byte(secret)) != 1):
		return "", false, "authentication failed"
	}
	if s := m.findSession(name); s != nil && s.connected.Load() {
		return "", false, "already connected"
	}
	return name, secret != "", ""
}
