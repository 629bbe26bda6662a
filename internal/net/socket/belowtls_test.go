//go:build unix

package socket_test

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/internal/net/socket"
)

// tlsSource returns a source that writes TLS over BelowTLS, its connection, and the peer's.
func tlsSource(t *testing.T, total, chunk int) (s *source, near, far *tls.Conn) {
	t.Helper()
	a, b := pair(t)
	a.(*net.TCPConn).SetWriteBuffer(128 << 10) // Small buffers are soon full.
	b.(*net.TCPConn).SetReadBuffer(128 << 10)
	near = tls.Server(socket.BelowTLS(a), &tls.Config{Certificates: []tls.Certificate{certs.New(t).Pair(t, "localhost")}})
	far = tls.Client(socket.BelowTLS(b), &tls.Config{InsecureSkipVerify: true})
	far.SetDeadline(time.Now().Add(time.Minute))
	go far.Handshake()
	if err := near.Handshake(); err != nil {
		t.Fatal(err)
	}
	s = &source{left: total, chunk: chunk}
	s.writer.Init(near, &s.mu, s)
	return s, near, far
}

// flush returns how many bytes were written when Flush returned.
func (s *source) flush() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writer.Flush()
	return s.wrote
}

func TestTheCallerWritesTLS(t *testing.T) {
	s, _, _ := tlsSource(t, 1000, 100)
	if wrote := s.flush(); wrote != 1000 {
		t.Errorf("Flush has written %d of 1000 bytes", wrote)
	}
}

func TestAStalledPeerOfTLSBlocksNobodyAndLosesNothing(t *testing.T) {
	const total = 2 << 20
	for _, chunk := range []int{1000, 1 << 20} {
		s, near, far := tlsSource(t, total, chunk)
		if wrote := s.flush(); wrote == total {
			t.Fatal("the socket has taken everything, so the peer has not stalled")
		}
		s.flush()
		go func() {
			s.writer.Wait()
			near.Close()
		}()
		got, err := io.ReadAll(far)
		if len(got) != total || err != nil {
			t.Fatalf("in chunks of %d, %d of %d bytes have arrived: %v", chunk, len(got), total, err)
		}
		for i, b := range got {
			if b != byte(i) {
				t.Fatalf("in chunks of %d, byte %d is %d", chunk, i, b)
			}
		}
		if wrote := s.flush(); wrote != total || s.failed != nil {
			t.Errorf("in chunks of %d, %d bytes count as written: %v", chunk, wrote, s.failed)
		}
	}
}

func TestADeadlineEndsTheWaitForAStalledPeerOfTLS(t *testing.T) {
	s, near, _ := tlsSource(t, 64<<20, 1<<20)
	s.flush()
	near.SetWriteDeadline(time.Now())
	s.writer.Wait()
	if s.failed == nil {
		t.Error("nobody was told")
	}
	if _, err := near.Write([]byte("more")); err == nil {
		t.Error("a write has followed bytes that were lost")
	}
}

func TestWhatTLSKeepsBesideTheWriterIsBounded(t *testing.T) {
	_, near, _ := tlsSource(t, 0, 0)
	for range 1024 { // These stand for the reader's answers.
		if _, err := near.Write(make([]byte, 64<<10)); err != nil {
			return
		}
	}
	t.Error("64 MiB were taken for a peer that does not read")
}
