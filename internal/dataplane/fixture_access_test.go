package dataplane_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

	"github.com/fingerpost/fingerpost/internal/access/users"
	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/verifiers"
)

// people are users whose password is s3cret.
func people(t testing.TB, list ...users.User) *users.Directory {
	t.Helper()
	f := users.File{}
	for _, u := range list {
		var err error
		if u.Verifiers, err = verifiers.Of(u.Name, "s3cret"); err != nil {
			t.Fatal(err)
		}
		f.Users = append(f.Users, u)
	}
	d, err := f.Directory()
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// loginAs connects as a user.
func (r *router) loginAs(user string) *amqp.Conn {
	r.t.Helper()
	c, err := r.dial(within(r.t), &amqp.ConnOptions{SASLType: amqp.SASLTypePlain(user, "s3cret")})
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { c.Close() })
	return c
}

// sessionOf begins a session, or fails the test.
func sessionOf(t testing.TB, c *amqp.Conn) *amqp.Session {
	t.Helper()
	s, err := c.NewSession(within(t), nil)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// conditionOf is the condition of what go-amqp got back.
func conditionOf(err error) string {
	var le *amqp.LinkError
	var ce *amqp.ConnError
	var ae *amqp.Error
	switch {
	case errors.As(err, &le) && le.RemoteErr != nil:
		return string(le.RemoteErr.Condition)
	case errors.As(err, &ce) && ce.RemoteErr != nil:
		return string(ce.RemoteErr.Condition)
	case errors.As(err, &ae):
		return string(ae.Condition)
	case err == nil:
		return ""
	}
	return err.Error()
}

// forbidden is the condition with which a node refuses a user.
const forbidden = "amqp:unauthorized-access"

// verdict sends a message and gives its outcome, with the condition of a rejection.
func (r *router) verdict(s *amqp.Sender, m *amqp.Message) string {
	r.t.Helper()
	receipt, err := s.SendWithReceipt(within(r.t), m, nil)
	if err != nil {
		return err.Error()
	}
	state, err := receipt.Wait(within(r.t))
	if err != nil {
		return err.Error()
	}
	name := fmt.Sprintf("%T", state)
	name = name[strings.LastIndex(name, ".State")+len(".State"):]
	if rejected, ok := state.(*amqp.StateRejected); ok && rejected.Error != nil {
		name += " " + string(rejected.Error.Condition)
	}
	return name
}

// mustSender attaches a sender of go-amqp, or fails the test.
func mustSender(t testing.TB, s *amqp.Session, target string) *amqp.Sender {
	t.Helper()
	snd, err := s.NewSender(within(t), target, nil)
	if err != nil {
		t.Fatal(err)
	}
	return snd
}

// accessOf returns the access policy of a node that has these users.
func accessOf(t testing.TB, list ...users.User) dataplane.Access {
	return dataplane.Access{Users: people(t, list...)}
}
