package relay

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/fingerpost/fingerpost/internal/base/jsonsyntax"
	"github.com/fingerpost/fingerpost/internal/base/smallfile"
)

// Keys says who may connect, and with which permissions. It is immutable.
type Keys struct {
	// The keys are indexed by the hash of the token, so that the time of a lookup does not reveal
	// how close a guessed token is.
	by      map[[sha256.Size]byte]*Key
	domains map[string]bool
}

// Key is a token and its permissions.
type Key struct {
	Name   string
	Domain string
	Relay  bool // the key is linked to a Relay Broker claim

	ask, serve grants // topics that it may request (P) and serve (S)
	hash       [sha256.Size]byte
}

// grants is a set of topics: either all topics, or the listed ones.
type grants struct {
	all    bool
	topics map[string]bool
}

func (g *grants) has(topic string) bool { return g.all || g.topics[topic] }

// maxKeys is the size limit of a key file, in bytes.
const maxKeys = 4 << 20

// ReadKeys reads a key file. It must be a regular file, because opening a pipe could block for
// ever.
func ReadKeys(file string) (*Keys, error) {
	text, err := smallfile.ReadText(file, maxKeys)
	if err != nil {
		return nil, err
	}
	k, err := ParseKeys(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return k, nil
}

// keyFile is the form of the file.
type keyFile struct {
	Domain string              `json:"domain"` // informational only; each key names its own domain
	Keys   map[string]keyEntry `json:"keys"`
}

type keyEntry struct {
	Token  string   `json:"token"`
	Domain string   `json:"domain"`
	Relay  bool     `json:"relay"`
	P      []string `json:"P"`
	S      []string `json:"S"`
}

// ParseKeys reads keys. Errors name the key, and never a token.
//
//	{"keys": {NAME: {"token": TEXT, "domain": TEXT, "relay": BOOL, "P": [TOPIC...], "S": [TOPIC...]}}}
//
// The topic "*" matches every topic. P lists the topics that the key may send requests to. S lists
// the topics that it may serve and respond on.
func ParseKeys(text []byte) (*Keys, error) {
	if err := jsonsyntax.Explain(text); err != nil {
		return nil, err
	}
	var f keyFile
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(&f); err != nil {
		return nil, jsonError(text, err)
	}
	if len(f.Keys) == 0 {
		return nil, errors.New(`no key in it: {"keys": {"NAME": {"token": "…", "domain": "…", "relay": true, "P": ["*"], "S": ["*"]}}}`)
	}
	k := &Keys{by: map[[sha256.Size]byte]*Key{}, domains: map[string]bool{}}
	for _, name := range slices.Sorted(maps.Keys(f.Keys)) {
		e := f.Keys[name]
		if err := e.check(); err != nil {
			return nil, fmt.Errorf("key %q: %w", name, err)
		}
		key := &Key{
			Name:   name,
			Domain: e.Domain,
			Relay:  e.Relay,
			ask:    grantsOf(e.P),
			serve:  grantsOf(e.S),
			hash:   sha256.Sum256([]byte(e.Token)),
		}
		if o := k.by[key.hash]; o != nil {
			return nil, fmt.Errorf("key %q has the same token as %q", name, o.Name)
		}
		k.by[key.hash] = key
		k.domains[e.Domain] = true
	}
	return k, nil
}

// jsonError describes a decoding error without quoting any value, which could be a token.
func jsonError(text []byte, err error) error {
	if kind, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Errorf("line %d: %s: cannot be %s", jsonsyntax.Line(text, int(kind.Offset)), kind.Field, kind.Value)
	}
	return errors.New(strings.TrimPrefix(err.Error(), "json: ")) // It names an unknown field.
}

func (e *keyEntry) check() error {
	switch {
	case e.Token == "":
		return errors.New("token: missing")
	case e.Domain == "" || !utf8.ValidString(e.Domain) || strings.ContainsAny(e.Domain, "/?#%\\*") || len(e.Domain) > 255:
		return errors.New("domain: 1 to 255 bytes, without any of / ? # % \\ *")
	case slices.Contains(e.P, "") || slices.Contains(e.S, ""):
		return errors.New("a topic is never empty")
	}
	return nil
}

func grantsOf(topics []string) grants {
	g := grants{topics: map[string]bool{}}
	for _, t := range topics {
		if t == "*" {
			g.all = true
		}
		g.topics[t] = true
	}
	return g
}

// find returns the key of a token, or nil.
func (k *Keys) find(token string) *Key {
	if k == nil || token == "" {
		return nil
	}
	return k.by[sha256.Sum256([]byte(token))]
}

// of returns the current key of a connection, or nil if its key is no longer valid.
func (k *Keys) of(c *Conn) *Key {
	if k == nil {
		return nil
	}
	if key := k.by[c.hash]; key != nil && key.Relay && key.Domain == c.domain {
		return key
	}
	return nil
}
