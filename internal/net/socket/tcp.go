package socket

import (
	"net"
	"time"
)

// TCPState is what the kernel knows of the other end of a TCP connection.
type TCPState struct {
	Quiet    time.Duration // the time since the last data or acknowledgement arrived
	Repeats  int           // the retransmissions and keep-alives that have not been acknowledged
	Received uint64        // the bytes that have arrived, whether they were read or not

	Acknowledged uint64 // the bytes that the other end has acknowledged
	HasUnsent    bool   // bytes wait for the line, or for the other end to read
}

// Lowest returns the connection that carries nc, below TLS and WebSocket.
func Lowest(nc net.Conn) net.Conn {
	for {
		layer, ok := nc.(interface{ NetConn() net.Conn })
		if !ok {
			return nc
		}
		nc = layer.NetConn()
	}
}

// StateOf returns the state of the TCP connection that carries nc. ok is false if the system does
// not report it. A connection that is not a socket may report its own state by a method TCPState.
func StateOf(nc net.Conn) (state TCPState, ok bool) {
	nc = Lowest(nc)
	if own, ok := nc.(interface{ TCPState() TCPState }); ok {
		return own.TCPState(), true
	}
	if raw := Raw(nc); raw != nil {
		raw.Control(func(fd uintptr) { state, ok = readTCPState(int(fd)) })
	}
	return state, ok
}

// DiscardOnClose makes Close drop the bytes that the peer has not acknowledged. The kernel would
// otherwise deliver them when the network returns, although they have been sent elsewhere by then.
func DiscardOnClose(nc net.Conn) {
	if tcp, ok := Lowest(nc).(interface{ SetLinger(int) error }); ok {
		tcp.SetLinger(0)
	}
}
