package nats

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/poll"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/ports"
)

// awaitError repeats a call until its error contains a text, and returns that error.
func awaitError(t *testing.T, text string, call func(context.Context) error) (err error) {
	t.Helper()
	hasText := func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		err = call(ctx)
		return err != nil && strings.Contains(err.Error(), text)
	}
	if !poll.Until(time.Minute, 5*time.Millisecond, hasText) {
		t.Fatalf("%v; want %q", err, text)
	}
	return err
}

func stateOf(l *Log) func(context.Context) error {
	return func(ctx context.Context) error { _, err := l.State(ctx); return err }
}

func TestAWrongPasswordIsNotAMissingMajority(t *testing.T) {
	t.Parallel()
	right, wrong := Login{User: "u", Password: "right"}, Login{User: "u", Password: "wrong"}
	first := ports.Reserve(t)
	routes := []string{"nats://" + first}
	a := open(t, Options{URL: "embedded://127.0.0.1:0", Dir: t.TempDir(), Name: "a", Login: right, Cluster: Cluster{Listen: first, Routes: routes}})
	for cause, o := range map[string]Options{
		"refuses this router's login":            {URL: a.URL(), Login: wrong},
		"a login between the servers is refused": {Dir: t.TempDir(), Name: "b", Login: wrong, Cluster: Cluster{Listen: ports.Reserve(t), Routes: routes}},
	} {
		if err := awaitError(t, cause, stateOf(open(t, o).Log("test"))); !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrNoMajority) {
			t.Errorf("the log's state with a wrong password: got %v, want ErrUnavailable and not ErrNoMajority", err)
		}
	}
}

func TestLimitsAndPermissionsAreDenials(t *testing.T) {
	t.Parallel()
	denied := &server.Permissions{Publish: &server.SubjectPermission{Deny: []string{"fingerpost.test.log.*.secret"}}}
	srv, err := server.NewServer(&server.Options{
		Host: "127.0.0.1", Port: server.RANDOM_PORT, JetStream: true, StoreDir: t.TempDir(), NoSigs: true, NoLog: true,
		Users: []*server.User{{Username: "u", Password: "p", Permissions: denied}},
	})
	if err != nil {
		t.Fatal(err)
	}
	srv.Start()
	t.Cleanup(func() { srv.Shutdown(); srv.WaitForShutdown() })
	log := open(t, Options{URL: srv.ClientURL(), Login: Login{User: "u", Password: "p"}}).Log("test")
	expect := func(cause string, call func(context.Context) error) {
		t.Helper()
		if err := awaitError(t, cause, call); !errors.Is(err, ErrDenied) {
			t.Errorf("got %v, want %v", err, ErrDenied)
		}
	}
	limit := func(l server.JetStreamAccountLimits) {
		l.MaxMemory, l.MaxStreams, l.MaxConsumers = -1, -1, -1
		if err := srv.GlobalAccount().UpdateJetStreamLimits(map[string]server.JetStreamAccountLimits{"": l}); err != nil {
			t.Fatal(err)
		}
	}
	limit(server.JetStreamAccountLimits{MaxStore: -1, MaxBytesRequired: true})
	expect("max_bytes_required", func(ctx context.Context) error { return log.Create(ctx, "id") })
	limit(server.JetStreamAccountLimits{MaxStore: 1000})
	if err := errors.Join(log.Create(t.Context(), "id"), log.Append(t.Context(), "id", "edit", 1, nil)); err != nil {
		t.Fatal(err)
	}
	expect("the store is full", func(ctx context.Context) error { return log.Append(ctx, "id", "edit", 2, make([]byte, 2000)) })
	expect("the store is full", func(ctx context.Context) error { _, err := log.PutChunk(ctx, "c", make([]byte, 2000)); return err })
	expect("max_payload", func(ctx context.Context) error { return log.Append(ctx, "id", "edit", 2, make([]byte, 2<<20)) })
	expect("Permissions Violation", func(ctx context.Context) error { return log.Append(ctx, "id", "secret", 2, nil) })
	if state, err := log.State(t.Context()); err != nil || state.Last != 1 {
		t.Errorf("after the denials: %+v, %v", state, err)
	}
}

func TestAFailedDiskOfTheLeaderIsNoDenial(t *testing.T) {
	failure := &jetstream.APIError{ErrorCode: jetstream.ErrorCode(server.JSStreamStoreFailedF), Description: "write 1.blk: no space left on device"}
	if err := denialIn(failure); err != nil {
		t.Error(err)
	}
}
