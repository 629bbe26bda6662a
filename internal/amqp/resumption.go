package amqp

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"
)

// Resumption remembers the addresses at which TLS sessions cannot be resumed. A Proton server that
// asks for a certificate issues sessions, and then fails each handshake that offers one.
// The zero value is ready for use.
type Resumption struct {
	failsAt sync.Map // the keys are addresses
}

// openResuming opens a connection with TLS. If a handshake that offered a session fails, it tries
// once more without a session.
func (o *DialOptions) openResuming(ctx context.Context) (net.Conn, error) {
	config := o.TLS.Clone()
	if _, fails := o.Resumption.failsAt.Load(o.Address); fails {
		config.ClientSessionCache = nil
		return o.openSocket(ctx, config)
	}
	sessions := &watchedSessions{ClientSessionCache: config.ClientSessionCache}
	config.ClientSessionCache = sessions
	nc, err := o.openSocket(ctx, config)
	isOutOfTime := ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded)
	if err == nil || !sessions.hasOffered || isOutOfTime {
		return nc, err
	}
	config.ClientSessionCache = nil
	nc, err = o.openSocket(ctx, config)
	if err == nil {
		o.Resumption.failsAt.Store(o.Address, true)
	}
	return nc, err
}

// watchedSessions is the session cache of one handshake. It notes whether it had a session to offer.
type watchedSessions struct {
	tls.ClientSessionCache
	hasOffered bool
}

func (s *watchedSessions) Get(key string) (*tls.ClientSessionState, bool) {
	session, ok := s.ClientSessionCache.Get(key)
	s.hasOffered = ok && session != nil
	return session, ok
}
