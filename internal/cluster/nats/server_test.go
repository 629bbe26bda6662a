package nats

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// member starts the server of a member, with a route to first.
func member(t *testing.T, name, listen, first string) *Conn {
	return open(t, Options{Dir: t.TempDir(), Name: name, Member: true, Login: Login{User: "u", Password: "p"}, Cluster: Cluster{Listen: listen, Routes: []string{"nats://" + first}}})
}

func TestThePrivateServerOfAMemberAdmitsNoOtherProcess(t *testing.T) {
	t.Parallel()
	listen := ports.Reserve(t)
	c := member(t, "a", listen, listen)
	client, err := nats.Connect(c.server.running().Addr().String(), nats.UserInfo("u", "p"))
	if client.Close(); !errors.Is(err, nats.ErrAuthorization) || c.URL() != "" || !c.Connected() {
		t.Errorf("%v; URL %q, connected %v", err, c.URL(), c.Connected())
	}
}

func TestANamesakeIsFoundThroughAThirdServer(t *testing.T) {
	t.Parallel()
	first := ports.Reserve(t)
	a, b := member(t, "a", first, first), member(t, "b", ports.Reserve(t), first)
	member(t, "b", ports.Reserve(t), first)
	awaitError(t, "found", func(ctx context.Context) error {
		if found, err := b.HasNamesake(ctx); !found {
			return err
		}
		return errors.New("found")
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if found, _ := a.HasNamesake(ctx); found {
		t.Error("a has a namesake")
	}
}

func TestARestartedServerHasItsLog(t *testing.T) {
	t.Parallel()
	c := open(t, Options{Dir: t.TempDir(), Name: "a", Member: true})
	log := c.Log("test")
	if err := errors.Join(log.Create(t.Context(), "id"), log.Append(t.Context(), "id", "edit", 1, []byte("kept")), c.JetStreamFault()); err != nil {
		t.Fatal(err)
	}
	if c.StopJetStream(); c.JetStreamFault() == nil {
		t.Error("no fault without JetStream")
	}
	if err := errors.Join(c.RestartServer(), c.JetStreamFault()); err != nil {
		t.Fatal(err)
	}
	awaitError(t, "kept", func(ctx context.Context) error {
		data, err := log.Read(ctx, 1)
		return errors.Join(err, errors.New(string(data)))
	})
}
