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

	"github.com/fingerpost/fingerpost/internal/base/store/statefile"
	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// The ack log of a named session is a file that lets its QoS state survive a restart or crash. It
// has one record per line, in the order of events:
//
//	HEX     the peer has sent a QoS 2 publish with this id
//	-HEX    the peer has sent ack2 for this id
//	>HEX    this frame is queued for the peer
//	<HEX    the publish with this id was acknowledged or given up
//	@HEX    the peer was sent all retained publishes up to this stamp ...
//	~HEX    ... except the one with this stamp
//
// A record is written, but not synced, before the frame that depends on it. The file is compacted
// when it is mostly obsolete and when the connection ends. An unterminated last line is ignored.

// ackLog is the open file of a session, which session.mu guards.
type ackLog struct {
	file     *os.File // nil while the file is closed
	size     int      // the number of bytes written
	buffered []byte   // holds records that are not yet written
	changed  bool     // the file needs compaction
	failed   bool     // an error has been logged
}

// These bytes start a record. The record of a received id has none.
const (
	recordReleased = '-'
	recordQueued   = '>'
	recordAcked    = '<'
	recordPosition = '@'
	recordSkipped  = '~'
)

var recordKinds = []byte{recordReleased, recordQueued, recordAcked, recordPosition, recordSkipped}

// compactAbove is the size below which an open log is never compacted.
const compactAbove = 1 << 20

func (m *Mesh) ackFile(name string) string {
	return filepath.Join(m.opts.Acks, statefile.Name(name))
}

// deliveryState is the part of a session that the ack log persists.
type deliveryState struct {
	inbox    inbox
	out      sendQueue
	position int64   // the stamp of the newest publish sent to the peer
	skipped  []int64 // holds older stamps that the peer has missed
}

// parseAcks parses an ack log. On an error it returns the state up to the bad line.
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

func (x *deliveryState) applyRecord(line []byte) error {
	kind := byte(0)
	if len(line) > 0 && bytes.IndexByte(recordKinds, line[0]) >= 0 {
		kind = line[0]
		line = line[1:]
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
		x.inbox.add(id)
	case kind == recordReleased:
		x.inbox.release(id)
	default:
		x.out.remove(id)
	}
	return nil
}

func (x *deliveryState) applyStamp(kind byte, raw []byte) error {
	if len(raw) != 8 || raw[0] > 0x7f {
		return errors.New("not a stamp")
	}
	stamp := int64(binary.BigEndian.Uint64(raw))
	switch {
	case kind == recordPosition:
		x.position = stamp
		x.skipped = nil
	case len(x.skipped) < maxSkipped:
		x.skipped = append(x.skipped, stamp)
	}
	return nil
}

func appendStamp(b []byte, stamp int64) []byte {
	return binary.BigEndian.AppendUint64(b, uint64(stamp))
}

// appendAcks appends a compacted log. It omits stamps up to oldest, which have expired.
func appendAcks(b []byte, x *deliveryState, oldest int64) []byte {
	for _, id := range x.inbox.ids() {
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

// isPersisted reports whether the ack log holds p. A publish whose sender awaits an outcome is not
// persisted, because that sender resends it.
func (p *queuedPublish) isPersisted() bool { return p.qos != 0 && p.copy == nil }

// loadAcks restores the state of a new session from its files.
func (m *Mesh) loadAcks(s *session) {
	if m.opts.Acks == "" || !s.named {
		return
	}
	s.loadResumePoint()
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
		m.opts.Log.Error("failed to read the persisted delivery state of a component",
			"component", s.name, "file", name, "error", err)
	}
	for i := range x.out.waiting {
		x.out.waiting[i].sent = true
	}
	s.deliveryState, s.loggedPosition = x, x.position
	s.updateMeter()
	s.log.changed = true // compact before appending, because the last line may be torn
}

// maxAckFile bounds an ack log: three times the largest live state, plus one batch.
func (m *Mesh) maxAckFile() int {
	return 3*(2*(m.opts.HardQueue+m.opts.MaxMessage)+maxSeen*(2*wire.MaxIDSize+1)) + 4*compactAbove
}

// logRecord buffers a record for commitLog. The caller holds s.mu.
func (s *session) logRecord(kind byte, what []byte) {
	if s.named && s.mesh.opts.Acks != "" {
		s.log.buffered = appendAckRecord(s.log.buffered, kind, what)
	}
}

// commitLog writes the buffered records. The caller holds s.mu.
func (s *session) commitLog() {
	if len(s.log.buffered) == 0 {
		return
	}
	err := error(nil)
	if s.log.file == nil && s.log.changed {
		err = s.compactLog() // the compacted log includes the buffered records
	} else if err = s.openLog(); err == nil {
		_, err = s.log.file.Write(s.log.buffered)
		s.log.size += len(s.log.buffered)
		s.log.changed = true
	}
	s.log.buffered = s.log.buffered[:0]
	if cap(s.log.buffered) > 64<<10 {
		s.log.buffered = nil
	}
	if err == nil && s.log.size > compactAbove && s.log.size/3 > 2*s.out.bytes+len(s.inbox.seen)*(2*wire.MaxIDSize+1) {
		err = s.compactLog()
	}
	s.reportLogError(err)
}

// reportLogError logs the first error of a session's ack log.
func (s *session) reportLogError(err error) {
	if err != nil && !s.log.failed {
		s.log.failed = true
		s.mesh.opts.Log.Error("failed to persist the delivery state of a component",
			"component", s.name, "file", s.mesh.ackFile(s.name), "error", err)
	}
}

func (s *session) openLog() (err error) {
	if s.log.file != nil {
		return nil
	}
	if err = os.MkdirAll(s.mesh.opts.Acks, 0o700); err != nil {
		return err
	}
	s.log.file, err = os.OpenFile(s.mesh.ackFile(s.name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	return err
}

// compactLog replaces the file with the live state, or removes it. The caller holds s.mu.
func (s *session) compactLog() error {
	s.log.file.Close() // Close accepts a nil file
	s.log.file = nil
	s.log.changed = false
	name := s.mesh.ackFile(s.name)
	text := appendAcks(nil, &s.deliveryState, s.mesh.oldestStamp())
	s.log.size = len(text)
	if len(text) == 0 {
		if err := os.Remove(name); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	return statefile.Write(name, text)
}

// saveAcks compacts and closes the ack log of a session, if it has changed.
func (m *Mesh) saveAcks(s *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.opts.Acks == "" || !s.named || (!s.log.changed && len(s.log.buffered) == 0) {
		return
	}
	s.log.buffered = s.log.buffered[:0]
	s.reportLogError(s.compactLog())
}

// removeExpiredAckLogs removes the logs that hold only positions from before the given time.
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
		if x, err := parseAcks(text); err == nil && len(x.inbox.seen) == 0 && len(x.out.waiting) == 0 {
			os.Remove(name)
		}
	}
}
