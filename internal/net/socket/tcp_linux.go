package socket

import (
	"time"

	"golang.org/x/sys/unix"
)

func readTCPState(fd int) (TCPState, bool) {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return TCPState{}, false
	}
	quiet := min(info.Last_data_recv, info.Last_ack_recv)
	state := TCPState{
		Quiet: time.Duration(quiet) * time.Millisecond, Repeats: int(info.Probes), Received: info.Bytes_received,
		Acknowledged: info.Bytes_acked, HasUnsent: info.Notsent_bytes > 0,
	}
	// A host whose socket is full may drop each retransmission and still answer it.
	if info.Last_data_sent < quiet {
		state.Repeats += int(info.Retransmits)
	}
	return state, true
}
