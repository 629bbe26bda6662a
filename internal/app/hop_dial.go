package app

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/fingerpost/fingerpost/internal/amqp/failover"
	"github.com/fingerpost/fingerpost/internal/move/survey"
	"github.com/fingerpost/fingerpost/routetable"
)

// The errors of this file do not quote a URL that has not been parsed, since it may hold a password.

// addresses returns what is dialled for the hop: its own address, then the failovers. After an
// error, key is the configuration key at fault.
func (h *Hop) addresses() (all []*routetable.Hop, key string, err error) {
	own, err := parsePeer(h.URL)
	if err != nil {
		if scheme, _, _ := strings.Cut(h.URL, "://"); scheme == "ws" || scheme == "wss" {
			err = errors.New("routes name a hop as amqp://HOST or amqps://HOST: write such a name here, and the WebSocket's URL in dial")
		}
		return nil, ".url", err
	}
	if h.Dial != "" {
		if own, err = parseDialURL(h.Dial); err != nil {
			return nil, ".dial", err
		}
	}
	all = append(all, own)
	for i, text := range h.Failover {
		f, err := parseDialURL(text)
		if err == nil && hasTLS(own) && !hasTLS(f) {
			err = fmt.Errorf("%s has no TLS, and %s has: write %ss:// for the failover too", f.Text, own.Text, f.Scheme)
		}
		if err != nil {
			return nil, fmt.Sprintf(".failover[%d]", i), err
		}
		all = append(all, f)
	}
	return all, "", nil
}

func hasTLS(at *routetable.Hop) bool { return at.Scheme == "amqps" || at.Scheme == "wss" }

// parseDialURL reads an address as dataplane.Hop.Dial has it.
func parseDialURL(text string) (*routetable.Hop, error) {
	scheme, _, hasScheme := strings.Cut(strings.ToLower(text), "://")
	if !hasScheme || scheme == "amqp" || scheme == "amqps" {
		return parsePeer(text)
	}
	at, err := failover.ParseURL(text)
	if err != nil {
		return nil, err
	}
	written, _ := url.Parse(text) // ParseURL has checked it.
	return &routetable.Hop{Scheme: scheme, Host: at.Host, Port: at.Port, Name: at.Path, Text: scheme + "://" + written.Host}, nil
}

// proxy returns the URL of the hop's proxy, or nil.
func (h *Hop) proxy() (u *url.URL, key string, err error) {
	if h.Proxy == "" && h.ProxyPassword == "" {
		return nil, "", nil
	}
	u, err = url.Parse(h.Proxy)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" || strings.Trim(u.RequestURI(), "/") != "" ||
		u.Fragment != "" || checkPort(cmp.Or(u.Port(), "80")) != nil {
		return nil, ".proxy", errors.New("write http://HOST:PORT or https://HOST:PORT, with USER@ before the host if the proxy needs a login")
	}
	if _, hasPassword := u.User.Password(); h.ProxyPassword != "" && (u.User == nil || hasPassword) {
		return nil, ".proxyPassword", errors.New("it needs a proxy with a user and no password: write http://USER@HOST:PORT there")
	}
	return u, "", nil
}

// dialled returns what each hop of a checked configuration dials first, by the hop's name.
func (c *Config) dialled() map[string]*routetable.Hop {
	all := map[string]*routetable.Hop{}
	for i := range c.Hops {
		own, _ := parsePeer(c.Hops[i].URL)
		addresses, _, err := c.Hops[i].addresses()
		if err == nil {
			all[survey.HopName(own)] = addresses[0]
		}
	}
	return all
}
