package app

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/base/textfile"
)

// Secret says where a secret is, and never holds the secret itself. The file has it as {file: PATH}
// or {env: NAME}. Its value is the path, or the text "{env: NAME}". readSecret accepts both, so a
// variable can be used wherever a file can.
type Secret string

// variable returns the name of the environment variable, if the secret is in one.
func (s Secret) variable() (name string, ok bool) {
	name, ok = strings.CutPrefix(string(s), "{env: ")
	return strings.TrimSuffix(name, "}"), ok
}

func isVariable(file string) bool {
	_, ok := Secret(file).variable()
	return ok
}

func readVariable(name string) ([]byte, error) {
	if text := os.Getenv(name); text != "" {
		return textfile.Decode([]byte(text)), nil
	}
	return nil, fmt.Errorf("the environment variable %s is empty or not set", name)
}

// errSecretForm does not quote what was written, which may be the secret itself.
var errSecretForm = errors.New("a secret is not written out here: write {env: NAME} or {file: PATH}")

// parseSecret reads {env: NAME} or {file: PATH}.
func parseSecret(n *yaml.Node) (Secret, error) {
	if n.Kind != yaml.MappingNode || len(n.Content) != 2 {
		return "", errSecretForm
	}
	key := n.Content[0].Value
	value := n.Content[1]
	if (key != "env" && key != "file") || value.Kind != yaml.ScalarNode || value.Value == "" || value.Tag == "!!null" {
		return "", errSecretForm
	}
	if err := checkQuotes(value); err != nil {
		return "", err
	}
	if key == "file" {
		path, err := expand(value.Value)
		return Secret(path), err
	}
	if strings.ContainsAny(value.Value, "${}= ") {
		return "", errors.New("env takes the name of a variable alone, as in {env: BROKER_PASSWORD}")
	}
	return Secret("{env: " + value.Value + "}"), nil
}

// mergeSecretKeys copies each secret, such as password, to the older key that ends in File. The
// rest of the package reads only the older key.
func (c *Config) mergeSecretKeys() error {
	var all faults
	merge := func(path string, s Secret, file *string, env string) {
		switch {
		case s == "":
		case *file != "" || env != "":
			name := path[strings.LastIndexByte(path, '.')+1:]
			older := name + "File"
			if *file == "" {
				older = name + "Env"
			}
			at := c.where[path]
			all.add(fmt.Errorf("line %d: column %d: %s: %s is set too: keep one of them", at.line, at.column, path, older))
		default:
			*file = string(s)
		}
	}
	for i := range c.Hops {
		h := &c.Hops[i]
		merge(fmt.Sprintf("hops[%d].password", i), h.Password, &h.PasswordFile, "")
		merge(fmt.Sprintf("hops[%d].oauth.clientSecret", i), h.OAuth.ClientSecret, &h.OAuth.ClientSecretFile, "")
	}
	for i := range c.Mesh.Peers {
		p := &c.Mesh.Peers[i]
		merge(fmt.Sprintf("mesh.peers[%d].secret", i), p.Secret, &p.SecretFile, "")
	}
	for i := range c.Events.Links {
		l := &c.Events.Links[i]
		merge(fmt.Sprintf("events.links[%d].token", i), l.Token, &l.TokenFile, "")
	}
	merge("components.tokenReview.token", c.Components.TokenReview.Token, &c.Components.TokenReview.TokenFile, "")
	merge("nats.password", c.NATS.Password, &c.NATS.PasswordFile, c.NATS.PasswordEnv)
	merge("nats.token", c.NATS.Token, &c.NATS.TokenFile, c.NATS.TokenEnv)
	return all.err()
}
