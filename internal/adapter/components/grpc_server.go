package components

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"

	"github.com/fingerpost/fingerpost/internal/dataplane"
	"github.com/fingerpost/fingerpost/internal/net/listen"
	"github.com/fingerpost/fingerpost/messenger/component/brokerpb"
)

// Limits of the gRPC port.
const (
	maxStreams           = 100       // per connection
	maxMetadata          = 64 << 10  // bytes per stream
	maxReflectionRequest = 4 << 10   // bytes; reflection needs no login
	streamWindow         = 256 << 10 // bytes that a peer may send ahead of the stream's reader
	connectionWindow     = 16 << 20  // only the stream windows are meant to slow a peer down

	// handshakeTimeout limits the TLS handshake and the HTTP/2 preface.
	handshakeTimeout = 10 * time.Second
	pingAfter        = 10 * time.Second // idle time before a ping
	pingTimeout      = 5 * time.Second
	// lingerTimeout is how long a peer has to read the last event of a stream that has ended.
	lingerTimeout = 10 * time.Second
	// closeGrace is how long peers have to read their status at shutdown.
	closeGrace = time.Second / 2
)

// Server is the gRPC port to which components connect.
type Server struct {
	broker   *Broker
	listener net.Listener
	grpc     *grpc.Server
	conns    connSet

	// loops counts the readers and writers of streams. They outlive their handler by a moment,
	// because only the handler's return interrupts a blocked read or write.
	loops sync.WaitGroup
}

// Listen opens the port for components. With a nil t the port has no TLS.
func (b *Broker) Listen(address string, t *tls.Config) (*Server, error) {
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	options := []grpc.ServerOption{
		grpc.ForceServerCodecV2(newCodec()),
		grpc.MaxConcurrentStreams(maxStreams),
		grpc.MaxHeaderListSize(maxMetadata),
		grpc.MaxRecvMsgSize(maxReflectionRequest), // grpcStream.receive has the limit for events
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connectionWindow),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: pingAfter, Timeout: pingTimeout}),
		// Clients may ping as often as they like. Zero would mean once in five minutes.
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 1, PermitWithoutStream: true}),
	}
	if t != nil {
		t = t.Clone()
		t.NextProtos = []string{"h2"}
		options = append(options, grpc.Creds(serverTLS{credentials.NewTLS(t), t, b.log}))
	}
	s := &Server{broker: b, grpc: grpc.NewServer(options...)}
	s.conns = connSet{limit: b.node.Seats(), open: map[net.Addr]*grpcConn{}}
	s.listener = listen.Limit(ln, s.conns.add, s.conns.remove)
	brokerpb.RegisterBrokerServer(s.grpc, brokerService{server: s})
	reflection.Register(listedServices{s.grpc, s.grpc.GetServiceInfo()})
	return s, nil
}

// Addr returns the address that was bound.
func (s *Server) Addr() net.Addr { return s.listener.Addr() }

// Serve accepts connections until Close.
func (s *Server) Serve() error {
	if err := s.grpc.Serve(s.listener); !errors.Is(err, grpc.ErrServerStopped) {
		return err
	}
	return nil
}

// StopListening closes the port, and leaves its connections open. Serve then returns net.ErrClosed.
func (s *Server) StopListening() { s.listener.Close() }

// Close closes the port and its connections. Call [Broker.Close] first, which ends the streams.
func (s *Server) Close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, closeGrace)
	defer cancel()
	defer context.AfterFunc(ctx, s.conns.closeAll)()
	s.grpc.GracefulStop()
	s.listener.Close() // in case Serve was never called
	s.loops.Wait()
}

// brokerService is the service of broker.proto.
type brokerService struct {
	brokerpb.UnimplementedBrokerServer
	server *Server
}

func (x brokerService) Subscribe(ss brokerpb.Broker_SubscribeServer) error {
	b := x.server.broker
	g, err := newGRPCStream(ss, &x.server.conns, b.maxMessage(), b.memory)
	if err != nil {
		return err
	}
	g.conn.calls.Add(1)
	defer g.conn.calls.Add(-1)
	return b.handleSubscribe(g, &x.server.loops)
}

// listedServices makes reflection list the broker's service and not its own.
type listedServices struct {
	*grpc.Server
	list map[string]grpc.ServiceInfo
}

func (s listedServices) GetServiceInfo() map[string]grpc.ServiceInfo { return s.list }

// connSet holds the open connections within the node's limit. Close needs them because grpc-go's
// Stop waits for handshakes in progress, and cannot interrupt them.
type connSet struct {
	limit *dataplane.Seats

	mu   sync.Mutex
	open map[net.Addr]*grpcConn // keyed by the pointer that RemoteAddr returns; nil after closeAll
}

// grpcConn is a connection that grpc-go serves.
type grpcConn struct {
	net.Conn
	closed chan struct{}
	calls  atomic.Int32 // the Subscribe handlers that are running
}

func (c *connSet) add(nc net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil || !c.limit.Take(nc) {
		return false
	}
	c.open[nc.RemoteAddr()] = &grpcConn{Conn: nc, closed: make(chan struct{})}
	return true
}

// find returns the connection of a stream's peer, or nil if it is closed.
func (c *connSet) find(remote net.Addr) *grpcConn {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.open[remote]
}

func (c *connSet) remove(nc net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn := c.open[nc.RemoteAddr()]; conn != nil {
		delete(c.open, nc.RemoteAddr())
		close(conn.closed)
	}
	c.limit.Leave(nc)
}

func (c *connSet) closeAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.open {
		conn.Close()
		close(conn.closed)
	}
	c.open = nil
}

// serverTLS differs from grpc-go's TLS credentials in two ways. It logs failed handshakes, and it
// accepts clients without ALPN, such as proxies that add TLS to a plain connection.
type serverTLS struct {
	credentials.TransportCredentials
	config *tls.Config
	log    *slog.Logger
}

func (c serverTLS) ServerHandshake(nc net.Conn) (net.Conn, credentials.AuthInfo, error) {
	t := tls.Server(nc, c.config)
	if err := t.Handshake(); err != nil {
		c.log.Info("grpc: TLS handshake failed", "from", nc.RemoteAddr().String(), "error", err)
		t.Close()
		return nil, nil, err
	}
	return t, credentials.TLSInfo{State: t.ConnectionState()}, nil
}
