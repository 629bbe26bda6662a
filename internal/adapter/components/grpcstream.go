package components

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/fingerpost/fingerpost/internal/memory"
)

// statusError is a reason for ending a stream that the component is told as it is.
type statusError struct {
	code    codes.Code
	message string
}

func (e *statusError) Error() string              { return e.message }
func (e *statusError) GRPCStatus() *status.Status { return status.New(e.code, e.message) }

// codec sends encoded events as they are, and leaves the messages of reflection to protobuf.
type codec struct{ encoding.CodecV2 }

func newCodec() codec { return codec{encoding.GetCodecV2(protocodec.Name)} }

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	switch b := v.(type) {
	case *smallMessage:
		return b.list[:], nil
	case mem.Buffer:
		return mem.BufferSlice{b}, nil
	}
	return c.CodecV2.Marshal(v)
}

// smallMessage is an encoded event in the form that grpc-go takes, in a single allocation.
type smallMessage struct {
	bytes mem.SliceBuffer
	list  [1]mem.Buffer
}

// messageReader is the part of grpc-go's transport stream on which RecvMsg is built. RecvMsg itself
// lets the peer send a whole message before it tells the size, so large messages could neither be
// counted nor take turns in the memory budget. grpc-go exports these methods but does not promise
// them: if a release changes them, newGRPCStream fails, and with it every test of this package.
type messageReader interface {
	ReadMessageHeader(header []byte) error
	Read(n int) (mem.BufferSlice, error)
}

// grpcStream receives and sends the encoded events of one Subscribe call. One goroutine may
// receive while another sends. Both are interrupted when the call's handler returns.
type grpcStream struct {
	ss     grpc.ServerStream
	ctx    context.Context
	conn   *grpcConn
	remote string
	tls    *tls.ConnectionState // nil without TLS

	// Owned by the goroutine that receives.
	in         messageReader
	header     [5]byte // the compressed flag and the length (gRPC over HTTP/2, Length-Prefixed-Message)
	maxMessage int
	memory     *memory.Account

	// Owned by the goroutine that sends.
	unwritten int        // the size of the large message that was being sent when the stream ended
	written   freeSignal // of that message
}

func newGRPCStream(ss grpc.ServerStream, conns *connSet, maxMessage int, account *memory.Account) (*grpcStream, error) {
	ctx := ss.Context()
	in, canRead := grpc.ServerTransportStreamFromContext(ctx).(messageReader)
	p, hasPeer := peer.FromContext(ctx)
	if !canRead || !hasPeer {
		return nil, status.Error(codes.Internal, "the router was built with an unsupported version of grpc-go")
	}
	g := &grpcStream{ss: ss, ctx: ctx, remote: p.Addr.String(), in: in, maxMessage: maxMessage, memory: account}
	if g.conn = conns.find(p.Addr); g.conn == nil {
		return nil, status.Error(codes.Unavailable, "the connection is closed")
	}
	if info, ok := p.AuthInfo.(credentials.TLSInfo); ok {
		g.tls = &info.State
	}
	return g, nil
}

// receive returns the next message, in buf if it fits. It returns io.EOF after the last one.
func (g *grpcStream) receive(buf []byte) ([]byte, error) {
	if err := g.in.ReadMessageHeader(g.header[:]); err != nil {
		return nil, err
	}
	size := int64(binary.BigEndian.Uint32(g.header[1:]))
	switch {
	case g.header[0] != 0:
		return nil, &statusError{codes.Internal, "messages are not compressed here"}
	case size > int64(g.maxMessage):
		return nil, &statusError{codes.ResourceExhausted, "received message larger than max"}
	case size > memory.Light:
		return g.memory.ReadAll(g.ctx, io.LimitReader(g, size), size, g.maxMessage)
	}
	buf = slices.Grow(buf[:0], int(size))[:size]
	_, err := g.Read(buf)
	return buf, err
}

// Read reads exactly len(p) bytes of the current message, but no more than memory.Light at a time.
// grpc-go opens the peer's window by what is asked for.
func (g *grpcStream) Read(p []byte) (int, error) {
	data, err := g.in.Read(min(len(p), memory.Light))
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	defer data.Free()
	return data.CopyTo(p), err
}

// send hands a message to grpc-go, and waits while that holds 64 KiB for the stream. grpc-go takes
// a message of any size below that mark, so send waits until a large one is written or the stream
// has ended. The message thus stays in the memory budget. After the last send, call linger.
func (g *grpcStream) send(msg []byte) error {
	if len(msg) <= memory.Light {
		m := &smallMessage{bytes: msg}
		m.list[0] = &m.bytes
		return g.ss.SendMsg(m)
	}
	written, large := make(freeSignal), msg
	if err := g.ss.SendMsg(mem.NewBuffer(&large, written)); err != nil {
		return err
	}
	select {
	case <-written:
	case <-g.ctx.Done():
		g.written, g.unwritten = written, len(msg)
	}
	return nil
}

// linger counts the large message that grpc-go still holds for a stream that has ended, until it is
// written. A server cannot reset one stream in grpc-go, so a peer that does not read would keep the
// message for ever. After the timeout linger therefore closes the connection, as soon as no other
// component uses it.
func (g *grpcStream) linger(timeout time.Duration) {
	if g.unwritten == 0 {
		return
	}
	g.memory.Add(int64(g.unwritten))
	defer g.memory.Add(-int64(g.unwritten))
	for {
		select {
		case <-g.written:
			return
		case <-g.conn.closed:
			return
		case <-time.After(timeout):
			if g.conn.calls.Load() == 0 {
				g.conn.Close()
			}
		}
	}
}

// freeSignal is the mem.BufferPool of a single buffer. It is closed when grpc-go frees that buffer.
type freeSignal chan struct{}

func (freeSignal) Get(n int) *[]byte { return new(make([]byte, n)) }
func (f freeSignal) Put(*[]byte)     { close(f) }
