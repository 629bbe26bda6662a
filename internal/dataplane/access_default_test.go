package dataplane_test

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
)

// admitsStrangers reports whether a client gets in as ANONYMOUS. One that skips SASL must fare alike.
func admitsStrangers(t *testing.T, dial func() (net.Conn, error)) bool {
	t.Helper()
	admits := func(o *amqp.ConnOptions) bool {
		nc, err := dial()
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		c, err := amqp.NewConn(within(t), nc, o)
		if err == nil {
			_, err = c.NewSession(within(t), nil)
		} else if o != nil && !strings.Contains(err.Error(), "no supported auth mechanism") {
			t.Errorf("the refusal does not say that a login is needed: %v", err)
		}
		return err == nil
	}
	isAdmitted := admits(&amqp.ConnOptions{SASLType: amqp.SASLTypeAnonymous()})
	if admits(nil) != isAdmitted {
		t.Errorf("ANONYMOUS is admitted: %v, but not so a client without SASL", isAdmitted)
	}
	return isAdmitted
}

func TestWhereSomebodyCanLogInEverybodyMust(t *testing.T) {
	t.Parallel()
	ca := certs.New(t)
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca.PEM)
	server := &tls.Config{Certificates: []tls.Certificate{ca.Pair(t, "router")}}
	verifying := server.Clone()
	verifying.ClientCAs = pool
	verifying.ClientAuth = tls.VerifyClientCertIfGiven
	choosing := &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return verifying, nil }}
	withUsers := accessOf(t, users.User{Name: "alice"})
	named := []string{"SCRAM-SHA-256", "EXTERNAL", "ANONYMOUS"}
	for _, x := range []struct {
		name     string
		access   dataplane.Access
		listener dataplane.ListenOptions
		isOpen   bool
	}{
		{name: "nobody can log in", isOpen: true},
		{name: "TLS alone is no login", listener: dataplane.ListenOptions{TLS: server}, isOpen: true},
		{name: "users", access: withUsers},
		{name: "users under TLS", access: withUsers, listener: dataplane.ListenOptions{TLS: server}},
		{name: "tokens", access: dataplane.Access{Tokens: noTokens{}}},
		{name: "certificates", listener: dataplane.ListenOptions{TLS: verifying}},
		{name: "certificates by a callback", listener: dataplane.ListenOptions{TLS: choosing}},
		{name: "ANONYMOUS is named", access: withUsers, listener: dataplane.ListenOptions{TLS: verifying, SASL: named}, isOpen: true},
	} {
		t.Run(x.name, func(t *testing.T) {
			x.listener.Address = "127.0.0.1:0"
			addr, err := start(t, dataplane.Options{Access: x.access}).node.ListenWith(x.listener)
			if err != nil {
				t.Fatal(err)
			}
			dial := func() (net.Conn, error) {
				if x.listener.TLS != nil {
					return tls.Dial("tcp", addr.String(), &tls.Config{RootCAs: pool})
				}
				return net.Dial("tcp", addr.String())
			}
			if got := admitsStrangers(t, dial); got != x.isOpen {
				t.Errorf("strangers are admitted: %v", got)
			}
		})
	}
}

type noTokens struct{ dataplane.Tokens }

// ownAccounts gives every user one account that the program has made itself.
type ownAccounts struct {
	dataplane.Users
	account *access.Account
}

func (u ownAccounts) Account(string) *access.Account { return u.account }

func TestTheEditListIsTheDefaultOfTheOtherLists(t *testing.T) {
	t.Parallel()
	edit := []string{"a/*", "topic:a*"}
	fromFile := people(t, users.User{Name: "team", Role: access.RoleOperator, Edit: edit})
	own := &access.Account{Name: "team", Role: access.RoleOperator, Edits: &access.EditLists{Edit: edit}}
	withReceive := people(t, users.User{Name: "team", Role: access.RoleOperator, Edit: edit, Receive: []string{"b/*"}})
	for _, x := range []struct {
		name          string
		users         dataplane.Users
		send, receive string
	}{
		{"a users file", fromFile, "a/x", "a/x"},
		{"a program's account", ownAccounts{fromFile, own}, "a/x", "a/x"},
		{"a list replaces it", withReceive, "a/x", "b/payroll"},
	} {
		s := sessionOf(t, start(t, dataplane.Options{Access: dataplane.Access{Users: x.users}}).loginAs("team"))
		for _, address := range []string{"a/x", "b/payroll", "topic:ab"} {
			if _, err := s.NewSender(within(t), address, nil); (err == nil) != (address == x.send) {
				t.Errorf("%s: a sender to %s: %v", x.name, address, err)
			}
			if _, err := s.NewReceiver(within(t), address, nil); (err == nil) != (address == x.receive) {
				t.Errorf("%s: a receiver from %s: %v", x.name, address, err)
			}
		}
	}
}
