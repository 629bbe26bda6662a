package memberlogin

import (
	"encoding/binary"
	"io"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
)

// StreamHeader begins a connection to a member's AMQP port that carries another protocol. The steps
// of the login follow, each after its length in two bytes, and then the name of the protocol.
const StreamHeader = "FPMEMBR1"

// OpenStream logs in on a new connection, and names the protocol that follows.
func (x *Dialler) OpenStream(rw io.ReadWriter, protocol string) error {
	if _, err := io.WriteString(rw, StreamHeader); err != nil {
		return err
	}
	_, initial, _ := x.Choose([]wire.Symbol{Mechanism})
	challenge, err := ask(rw, initial)
	if err != nil {
		return err
	}
	response, err := x.Respond(challenge)
	if err != nil {
		return err
	}
	proof, err := ask(rw, response)
	if err != nil {
		return err
	}
	if err := x.Finish(proof); err != nil {
		return err
	}
	return writeStep(rw, []byte(protocol))
}

// AcceptStream is the other end of OpenStream. The caller has read StreamHeader.
func (x *Listener) AcceptStream(rw io.ReadWriter) (member, protocol string, err error) {
	step, err := readStep(rw)
	for isDone := false; err == nil && !isDone; {
		var answer []byte
		answer, member, isDone, err = x.Step(step)
		if err == nil {
			step, err = ask(rw, answer)
		}
	}
	return member, string(step), err
}

func ask(rw io.ReadWriter, step []byte) (answer []byte, err error) {
	if err := writeStep(rw, step); err != nil {
		return nil, err
	}
	return readStep(rw)
}

func writeStep(w io.Writer, step []byte) error {
	_, err := w.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(step))), step...))
	return err
}

func readStep(r io.Reader) ([]byte, error) {
	var size [2]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	step := make([]byte, binary.BigEndian.Uint16(size[:]))
	_, err := io.ReadFull(r, step)
	return step, err
}
