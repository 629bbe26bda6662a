package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/fingerpost/fingerpost/internal/adapter/components"
	"github.com/fingerpost/fingerpost/internal/adapter/components/auth"
	"github.com/fingerpost/fingerpost/internal/adapter/components/objects"
	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/codec/kubefox/proto"
)

// Components configures the component broker.
type Components struct {
	// File is `components.yaml`, which holds deployments, environments, releases and tokens.
	// Without it the broker is off. Turning the broker on or off needs a restart.
	File string `yaml:"file"`
	// GRPC is the `HOST:PORT` where components connect, or `off`. Default: `off`.
	GRPC string `yaml:"grpc"`
	// TLS turns on TLS for `grpc`. With `clientCA` a component may log in by a certificate for its
	// account, `APP-NAME-HASH7`.
	TLS TLS `yaml:"tls"`
	// Genesis is the `HOST:PORT` for the HTTP requests that become events, or `off`. Default:
	// `off`.
	Genesis string `yaml:"genesis"`
	// GenesisTLS turns on HTTPS for `genesis`.
	GenesisTLS TLS `yaml:"genesisTLS"`
	// TTL is how long a request may wait for its response.
	TTL Duration `yaml:"ttl"`
	// ExpiredStatus is the HTTP status of a request that gets no response within `ttl`, from 400 to
	// 599.
	ExpiredStatus int `yaml:"expiredStatus"`
	// MaxEvent limits the content of an event. A larger request is answered with 413. At most
	// `64MiB`.
	MaxEvent Size `yaml:"maxEvent"`
	// Queue is how many events may wait for one replica. Further events go to another replica.
	Queue int `yaml:"queue"`
	// Subjects selects how events cross NATS. `jetstream` (`evt.js.…`) stores an event until a
	// replica has it. `current` (`evt.cmp.…`) works with KubeFox's own broker, and `current-D3`
	// with its v0.6 and v0.7. Default: `jetstream`.
	Subjects string `yaml:"subjects"`
	// JWKS lets components log in with a JWT. A plain string is short for `{file: STRING}`.
	JWKS JWKS `yaml:"jwks"`
	// TokenReview lets components log in with a service account token, which Kubernetes verifies.
	TokenReview TokenReview `yaml:"tokenReview"`
}

// JWKS names the keys that sign the tokens of components.
type JWKS struct {
	// File is a JSON Web Key Set with RSA, EC or Ed25519 keys.
	File string `yaml:"file"`
	// Namespace is the namespace that a token must name, or `*` for any. Without one, no token is
	// accepted. Default: `tokenReview.namespace`.
	Namespace string `yaml:"namespace"`
	// Audience is the audience that a token must name. Default: `tokenReview.audience`, else any.
	Audience string `yaml:"audience"`
}

// UnmarshalYAML accepts a plain string or a map of keys.
func (j *JWKS) UnmarshalYAML(node *yaml.Node) error {
	if node.Kind == yaml.ScalarNode {
		return node.Decode(&j.File)
	}
	type keys JWKS
	return node.Decode((*keys)(j))
}

// TokenReview names a Kubernetes API server that verifies the tokens of service accounts.
type TokenReview struct {
	// URL is the API server's `https://HOST:PORT`, or `in-cluster`.
	URL string `yaml:"url"`
	// CA is the PEM file of the CAs that verify the API server. Default: the system's CAs; with
	// `in-cluster`, the cluster's CA.
	CA string `yaml:"ca"`
	// Token is the router's own token. A file is read for each review. Default: none; with
	// `in-cluster`, the pod's token.
	Token Secret `yaml:"token"`
	// TokenFile is short for `token: {file: PATH}`.
	TokenFile string `yaml:"tokenFile"`
	// Namespace is the namespace of the components' service accounts, or `*` for any. Without one, no
	// token is accepted. Default: `jwks.namespace`.
	Namespace string `yaml:"namespace"`
	// Audience is the audience that a token must name. Default: `jwks.audience`, else the API
	// server's audience.
	Audience string `yaml:"audience"`
}

// check says what is wrong, and under which key.
func (c *Components) check() (key string, err error) {
	for _, l := range []struct{ key, at string }{{".grpc", c.GRPC}, {".genesis", c.Genesis}} {
		if !isOn(l.at) {
			continue
		}
		if _, _, err := net.SplitHostPort(l.at); err != nil {
			return l.key, fmt.Errorf("%q: write HOST:PORT, or off", l.at)
		}
		if c.File == "" {
			return l.key, errors.New("it needs components.file")
		}
	}
	for _, l := range []struct {
		key string
		tls TLS
	}{{".tls", c.TLS}, {".genesisTLS", c.GenesisTLS}} {
		if err := l.tls.check(l.key[1:]); err != nil {
			return l.key, err
		}
	}
	switch {
	case c.ExpiredStatus != 0 && (c.ExpiredStatus < 400 || c.ExpiredStatus > 599):
		return ".expiredStatus", fmt.Errorf("%d is not an HTTP error status: write 400 to 599", c.ExpiredStatus)
	case c.TTL < 0:
		return ".ttl", errors.New("it cannot be negative")
	case c.MaxEvent > 64<<20:
		return ".maxEvent", fmt.Errorf("%d is out of range: up to 64MiB", c.MaxEvent)
	case c.Subjects != "" && c.Subjects != "jetstream" && c.Subjects != "current" && c.Subjects != "current-D3":
		return ".subjects", fmt.Errorf("%q: write jetstream, current or current-D3", c.Subjects)
	case c.Queue < 0 || c.Queue > 1<<20:
		return ".queue", fmt.Errorf("%d is out of range: up to 1048576", c.Queue)
	}
	if u := c.TokenReview.URL; u != "" && u != "in-cluster" {
		if p, err := url.Parse(u); err != nil || p.Host == "" || (p.Scheme != "https" && p.Scheme != "http") {
			return ".tokenReview.url", fmt.Errorf("%q: write https://HOST:PORT, or in-cluster", u)
		}
	}
	return "", nil
}

func isOn(listen string) bool { return listen != "" && listen != "off" }

// files returns the settings that name files.
func (c *Components) files() []*string {
	return []*string{
		&c.File, &c.TLS.Cert, &c.TLS.Key, &c.TLS.ClientCA, &c.GenesisTLS.Cert, &c.GenesisTLS.Key, &c.GenesisTLS.ClientCA,
		&c.JWKS.File, &c.TokenReview.CA, &c.TokenReview.TokenFile,
	}
}

// listenersTLS returns the listeners that have certificates, by configuration key.
func (c *Components) listenersTLS() map[string]*Listener {
	all := map[string]*Listener{}
	if isOn(c.GRPC) && c.TLS != (TLS{}) {
		all["components.tls"] = &Listener{URL: c.grpcURL(), TLS: c.TLS}
	}
	if isOn(c.Genesis) && c.GenesisTLS != (TLS{}) {
		all["components.genesisTLS"] = &Listener{URL: c.genesisURL(), TLS: c.GenesisTLS}
	}
	return all
}

// These mark the URLs of the two listeners, so that Listener.tlsConfig can recognise them.
const (
	grpcScheme  = "grpcs://"
	genesisPath = "/genesis"
)

func (c *Components) grpcURL() string    { return grpcScheme + c.GRPC }
func (c *Components) genesisURL() string { return "https://" + c.Genesis + genesisPath }

// broker is the component broker with its listeners.
type broker struct {
	*components.Broker
	grpc    *components.Server
	genesis *components.Gateway
}

// options reads the files that the configuration names. After an error, key is the configuration
// key at fault.
func (c *Components) options() (o components.Options, key string, err error) {
	o = components.Options{
		MaxEvent: int(c.MaxEvent), TTL: time.Duration(c.TTL), ExpiredStatus: c.ExpiredStatus, Queue: c.Queue, Hash: Version,
		Current: strings.HasPrefix(c.Subjects, "current"),
	}
	if c.Subjects == "current-D3" {
		o.Between = proto.D3
	}
	if o.Objects, err = objects.Read(c.File); err != nil {
		return o, ".file", err
	}
	if c.JWKS.File != "" {
		keys, err := auth.ReadJWKS(c.JWKS.File)
		if err != nil {
			return o, ".jwks", err
		}
		keys.Namespace = cmp.Or(c.JWKS.Namespace, c.TokenReview.Namespace)
		keys.Audience = cmp.Or(c.JWKS.Audience, c.TokenReview.Audience)
		o.Verifiers = append(o.Verifiers, keys)
	}
	if r := c.TokenReview; r.URL != "" {
		options := auth.TokenReviewOptions{
			URL: r.URL, CA: r.CA, TokenFile: r.TokenFile,
			Namespace: cmp.Or(r.Namespace, c.JWKS.Namespace), Audience: cmp.Or(r.Audience, c.JWKS.Audience),
		}
		if isVariable(r.TokenFile) {
			if options.Token, err = readPassword(r.TokenFile); err != nil {
				return o, ".tokenReview.token", err
			}
		}
		review, err := auth.NewTokenReview(options)
		if err != nil {
			return o, ".tokenReview", err
		}
		o.Verifiers = append(o.Verifiers, review)
	}
	return o, "", nil
}

// checkComponents checks the files that the configuration names for the component broker.
func (c *Config) checkComponents() error {
	if c.Components.File == "" {
		return nil
	}
	if _, key, err := c.Components.options(); err != nil {
		return c.at("components"+key, err)
	}
	return nil
}

// startComponents creates the component broker, if one is configured.
func (a *App) startComponents(core *admin.Core) error {
	c := &a.config.Components
	if c.File == "" {
		return nil
	}
	o, key, err := c.options()
	if err != nil {
		return &ConfigError{a.config.at("components"+key, err)}
	}
	o.Log = a.log
	a.warnOfIgnoredKeys(o.Verifiers)
	o.NATS = a.nats
	b, err := components.New(a.node, core, o)
	if err != nil {
		return err
	}
	a.components = &broker{Broker: b}
	return nil
}

// warnOfIgnoredKeys logs the keys of components.jwks that verify no token.
func (a *App) warnOfIgnoredKeys(verifiers []auth.Verifier) {
	for _, v := range verifiers {
		if keys, ok := v.(*auth.KeySet); ok {
			for _, err := range keys.Ignored {
				a.log.Warn("a key of components.jwks is ignored", "error", err)
			}
		}
	}
}

// listenComponents opens the broker's listeners.
func (a *App) listenComponents() (urls []string, err error) {
	c := &a.config.Components
	b := a.components
	if b == nil {
		return nil, nil
	}
	if isOn(c.GRPC) {
		t := a.secret.listenerTLS("components.tls")
		scheme := "grpc"
		if t != nil {
			scheme = "grpcs"
		} else {
			a.log.Warn("components connect without TLS: their tokens can be read on the way", "listener", c.GRPC)
		}
		if b.grpc, err = b.Listen(c.GRPC, t); err != nil {
			return nil, a.notBound("components.grpc", scheme+"://"+c.GRPC, err)
		}
		urls = append(urls, scheme+"://"+b.grpc.Addr().String())
		a.serve(scheme, b.grpc.Serve)
	}
	if isOn(c.Genesis) {
		t := a.secret.listenerTLS("components.genesisTLS")
		scheme := "http"
		if t != nil {
			scheme = "https"
		}
		if b.genesis, err = b.ListenHTTP(c.Genesis, t); err != nil {
			return nil, a.notBound("components.genesis", scheme+"://"+c.Genesis, err)
		}
		urls = append(urls, "genesis+"+scheme+"://"+b.genesis.Addr().String())
		a.serve("genesis", b.genesis.Serve)
	}
	return urls, nil
}

// serve runs a listener until it is closed.
func (a *App) serve(what string, f func() error) {
	a.running.Go(func() {
		if err := f(); err != nil && !errors.Is(err, net.ErrClosed) {
			a.log.Error("listener failed", "listener", what, "error", err)
		}
	})
}

// reloadComponents reads the broker's files again. Calling use applies them.
func (a *App) reloadComponents(c *Config) (use func() error, err error) {
	if a.components == nil || c.Components.File == "" {
		return func() error { return nil }, nil
	}
	o, key, err := c.Components.options()
	if err != nil {
		return nil, c.at("components"+key, err)
	}
	return func() error {
		if err := a.components.Use(o.Objects); err != nil {
			return err
		}
		a.components.UseVerifiers(o.Verifiers)
		a.warnOfIgnoredKeys(o.Verifiers)
		return nil
	}, nil
}

// stopListening closes the broker's ports, and leaves their connections open.
func (b *broker) stopListening() {
	if b.genesis != nil {
		b.genesis.StopListening()
	}
	if b.grpc != nil {
		b.grpc.StopListening()
	}
}

// stopComponents waits for pending requests to be answered, and stops the broker.
func (a *App) stopComponents(ctx context.Context) {
	b := a.components
	if b == nil {
		return
	}
	if b.genesis != nil {
		b.genesis.Close(ctx)
	}
	b.Drain(ctx)
	b.Close()
	if b.grpc != nil {
		b.grpc.Close(ctx)
	}
}
