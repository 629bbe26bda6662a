package mesh

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/fingerpost/fingerpost/internal/adapter/mesh/statefile"
	"github.com/fingerpost/fingerpost/internal/adapter/mesh/wire"
)

// What a named twin's QoS is about is kept in a file of its name, so that it outlives the router, however that ends. It is lines, in the order that it happened:
//
//	HEX     it has sent a QoS 2 publish of this id
//	-HEX    it has said ack2 to it
//	>HEX    a publish is on its way to it: the frame
//	<HEX    it has acknowledged the publish of this id, or it was given up
//	@HEX    it was sent the publish of this stamp (rest.go), and all before it but those that follow
//	~HEX    not the one of this stamp
//
// A line is written before the frame is that depends on it, and outlives the process then; a crash of the machine may take the last ones away. Where the file is
// long for what is left, and when a connection or the router ends, it is written anew. A last line without an end is of a write that was interrupted.

// ackLog is the file of a twin. Guarded by the twin's lock.
type ackLog struct {
	file     *os.File // nil: closed
	size     int      // of what was written to it
	buffered []byte   // that are to be written
	changed  bool     // since the file was read or written anew
	failed   bool     // that was logged
}

// The first byte of a line; that of an id that was taken has none.
const (
	recordReleased = '-'
	recordQueued   = '>'
	recordAcked    = '<'
	recordPosition = '@'
	recordSkipped  = '~'
)

var recordKinds = []byte{recordReleased, recordQueued, recordAcked, recordPosition, recordSkipped}

// compactAbove is from when on a file is written anew where little of it is left.
const compactAbove = 1 << 20

func (m *Mesh) ackFile(name string) string {
	return filepath.Join(m.opts.Acks, statefile.Name(name))
}

// deliveryState are what is kept of a twin.
type deliveryState struct {
	in       inbox
	out      outbox
	position int64   // stamp of the newest publish that was sent to it
	skipped  []int64 // stamps of older ones that it has missed
}

// parseAcks reads a file. With an error the boxes are what precedes it.
func parseAcks(b []byte) (x deliveryState, err error) {
	for n := 1; ; n++ {
		line, rest, ended := bytes.Cut(b, []byte("\n"))
		if !ended {
			return x, nil
		}
		if err := x.applyRecord(line); err != nil {
			return x, fmt.Errorf("line %d: %w", n, err)
		}
		b = rest
	}
}

// applyRecord does what a line says.
func (x *deliveryState) applyRecord(line []byte) error {
	kind := byte(0)
	if len(line) > 0 && bytes.IndexByte(recordKinds, line[0]) >= 0 {
		kind, line = line[0], line[1:]
	}
	raw, err := hex.DecodeString(string(line))
	if err != nil {
		return err
	}
	if kind == recordPosition || kind == recordSkipped {
		return x.applyStamp(kind, raw)
	}
	if kind == recordQueued {
		var f wire.Frame
		if wire.ParseFrame(raw, &f) != nil || f.Type != wire.Publish || f.QoS() == 0 {
			return errors.New("not a publish with QoS")
		}
		x.out.push(queuedPublish{frame: raw, id: f.ID, qos: f.QoS()})
		return nil
	}
	id, ok := wire.MakeID(raw)
	switch {
	case !ok:
		return errors.New("not an id")
	case kind == 0:
		x.in.add(id)
	case kind == recordReleased:
		x.in.release(id)
	default:
		x.out.remove(id)
	}
	return nil
}

// applyStamp does what a line of a stamp says.
func (x *deliveryState) applyStamp(kind byte, raw []byte) error {
	if len(raw) != 8 || raw[0] > 0x7f {
		return errors.New("not a stamp")
	}
	stamp := int64(binary.BigEndian.Uint64(raw))
	switch {
	case kind == recordPosition:
		x.position, x.skipped = stamp, nil
	case len(x.skipped) < maxSkipped:
		x.skipped = append(x.skipped, stamp)
	}
	return nil
}

func appendStamp(b []byte, stamp int64) []byte {
	return binary.BigEndian.AppendUint64(b, uint64(stamp))
}

// appendAcks appends a file of what is left. A mark is left where there may be publishes that are newer, and are not wanted again.
func appendAcks(b []byte, x *deliveryState, oldest int64) []byte {
	for _, id := range x.in.ids() {
		b = appendAckRecord(b, 0, id.Bytes())
	}
	for i := range x.out.waiting {
		if p := &x.out.waiting[i]; p.isPersisted() {
			b = appendAckRecord(b, recordQueued, p.frame)
		}
	}
	if x.position > oldest {
		b = appendAckRecord(b, recordPosition, appendStamp(nil, x.position))
	}
	for _, stamp := range x.skipped {
		if stamp > oldest {
			b = appendAckRecord(b, recordSkipped, appendStamp(nil, stamp))
		}
	}
	return b
}

func appendAckRecord(b []byte, kind byte, what []byte) []byte {
	if kind != 0 {
		b = append(b, kind)
	}
	return append(hex.AppendEncode(b, what), '\n')
}

// isPersisted tells whether a publish outlives the router. One whose sender waits for its outcome does not: who waits sends it again.
func (p *queuedPublish) isPersisted() bool { return p.qos != 0 && p.copy == nil }

// loadAcks has a new twin know what it has sent before, and what is on its way to it.
func (m *Mesh) loadAcks(s *session) {
	if m.opts.Acks == "" || !s.named {
		return
	}
	defer m.loadUnsent(s)
	name := m.ackFile(s.name)
	text, err := statefile.Read(name, m.maxAckFile())
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	x, bad := parseAcks(text)
	if err == nil {
		err = bad
	}
	if err != nil {
		m.opts.Log.Error("what a component has sent and is to get cannot be read whole", "component", s.name, "file", name, "error", err)
	}
	for i := range x.out.waiting {
		x.out.waiting[i].sent = true
	}
	s.deliveryState, s.loggedPosition = x, x.position
	s.updateMeter()
	s.log.changed = true // it is written anew before it grows: its last line may have no end
}

// maxAckFile bounds a file: what may be left, three times, and what a batch adds.
func (m *Mesh) maxAckFile() int {
	return 3*(2*(m.opts.HardQueue+m.opts.MaxMessage)+maxSeen*(2*wire.MaxIDSize+1)) + 4*compactAbove
}

// logRecord adds a line. commit writes it. Called under the lock.
func (s *session) logRecord(kind byte, what []byte) {
	if s.named && s.m.opts.Acks != "" {
		s.log.buffered = appendAckRecord(s.log.buffered, kind, what)
	}
}

// commitLog writes the lines that were noted. Called under the lock.
func (s *session) commitLog() {
	if len(s.log.buffered) == 0 {
		return
	}
	err := error(nil)
	if s.log.file == nil && s.log.changed {
		err = s.compactLog() // which has what the lines say
	} else if err = s.openLog(); err == nil {
		_, err = s.log.file.Write(s.log.buffered)
		s.log.size += len(s.log.buffered)
		s.log.changed = true
	}
	if s.log.buffered = s.log.buffered[:0]; cap(s.log.buffered) > 64<<10 {
		s.log.buffered = nil
	}
	if err == nil && s.log.size > compactAbove && s.log.size/3 > 2*s.out.bytes+len(s.in.seen)*(2*wire.MaxIDSize+1) {
		err = s.compactLog()
	}
	s.reportLogError(err)
}

// reportLogError logs that a file cannot be written, once.
func (s *session) reportLogError(err error) {
	if err != nil && !s.log.failed {
		s.log.failed = true
		s.m.opts.Log.Error("what a component has sent and is to get cannot be kept", "component", s.name, "file", s.m.ackFile(s.name), "error", err)
	}
}

// openLog opens the file. Called under the lock.
func (s *session) openLog() (err error) {
	if s.log.file != nil {
		return nil
	}
	if err = os.MkdirAll(s.m.opts.Acks, 0o700); err != nil {
		return err
	}
	s.log.file, err = os.OpenFile(s.m.ackFile(s.name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	return err
}

// compactLog writes the file anew, with what is left; without, there is none. Called under the lock.
func (s *session) compactLog() error {
	s.log.file.Close() // nil is fine
	s.log.file, s.log.changed = nil, false
	name, text := s.m.ackFile(s.name), appendAcks(nil, &s.deliveryState, s.m.oldestStamp())
	s.log.size = len(text)
	if len(text) == 0 {
		if err := os.Remove(name); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	return statefile.Write(name, text)
}

// saveAcks writes a twin's file anew, as when its connection ends.
func (m *Mesh) saveAcks(s *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.opts.Acks == "" || !s.named || !s.log.changed && len(s.log.buffered) == 0 {
		return
	}
	s.log.buffered = s.log.buffered[:0]
	s.reportLogError(s.compactLog())
}

// removeExpiredAckLogs removes the files of twins that say no more than what was sent to them so long ago that nothing of that time is kept.
func removeExpiredAckLogs(dir string, before time.Time) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		name := filepath.Join(dir, e.Name())
		if info, err := e.Info(); err != nil || !info.ModTime().Before(before) {
			continue
		}
		text, err := statefile.Read(name, 1<<10)
		if err != nil {
			continue
		}
		if x, err := parseAcks(text); err == nil && len(x.in.seen) == 0 && len(x.out.waiting) == 0 {
			os.Remove(name)
		}
	}
}
