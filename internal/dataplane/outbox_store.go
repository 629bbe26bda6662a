package dataplane

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"

	"github.com/fingerpost/fingerpost/internal/amqp/wire"
	"github.com/fingerpost/fingerpost/internal/base/store/journal"
	"github.com/fingerpost/fingerpost/internal/dataplane/internal/cause"
)

// The outbox is stored as a journal. An entry is one record: a byte for its kind, the message's id as a
// uvarint, and then
//
//	recordAdded    the address, with its length as a uvarint before it, and the AMQP message
//	recordServed   a hop that has the message, while others do not
//	recordEnded    nothing
//
// A snapshot is the generation of the last entry as a uvarint, and then records with their lengths before
// them. An entry may repeat what the snapshot has.
const (
	recordAdded  = 'A'
	recordServed = 'S'
	recordEnded  = 'E'
)

// outboxVersion is the version of that format, as written in the headers of the journal's files. A
// new version needs Journal.Upgrade, and a fixture in testdata.
const outboxVersion = 1

// compactOutboxAbove is the size below which the journal is not replaced by a snapshot.
const compactOutboxAbove = 4 << 20

type outboxRecord struct {
	kind    byte
	receipt *Receipt
	hop     string
}

func (x outboxRecord) append(b []byte) []byte {
	r := x.receipt
	b = binary.AppendUvarint(append(b, x.kind), r.id)
	if x.kind == recordAdded {
		return append(append(binary.AppendUvarint(b, uint64(len(r.address))), r.address...), r.payload...)
	}
	return append(b, x.hop...)
}

// outboxStore is the outbox's directory.
type outboxStore struct {
	dir        string
	journal    *journal.Journal // nil until there is something to store
	generation uint64
	isFailing  bool // the latest commit has failed, and that is logged
}

// OpenOutbox makes the node store durable messages in dir, which is created when the first message
// is stored. It resends the messages that an earlier run has left there. Call it once, after the
// table is loaded and the adapters are attached, and before the node listens.
func (n *Node) OpenOutbox(dir string) error {
	o := n.outbox
	s := &outboxStore{dir: dir}
	found := map[uint64]*Receipt{}
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		if err := s.open(n, found); err != nil {
			return fmt.Errorf("open the outbox %s: %w", dir, err)
		}
	}
	o.mu.Lock()
	o.store = s
	restored := slices.SortedFunc(maps.Values(found), byArrival)
	for _, r := range restored {
		r.outbox = o
		r.receivedAt = now()
		r.retry = RetryAll
		r.isStored = true
		r.open = 1
		r.failures = 1
		o.insert(r)
		o.lastID = r.id
	}
	o.mu.Unlock()
	if len(restored) > 0 {
		n.log.Info("sending stored publishes and events again", "messages", len(restored))
	}
	// Restored messages go before any new message.
	o.resend(slices.DeleteFunc(restored, o.returnDeposit))
	return nil
}

// open opens the journal, and adds the messages that have not ended to found.
func (s *outboxStore) open(n *Node, found map[uint64]*Receipt) error {
	j, err := journal.Open(s.dir, journal.Options{Log: n.log})
	if err != nil {
		return err
	}
	err = j.Recover(func(r io.Reader, _ int64) error {
		b, err := io.ReadAll(r)
		if err == nil {
			s.generation, err = applySnapshot(found, b)
		}
		return err
	}, func(generation uint64, record []byte) error {
		s.generation = generation
		return applyRecord(found, record)
	})
	if err == nil && j.Version() != outboxVersion {
		err = errOutboxRecord
	}
	if err != nil {
		j.Close()
		return err
	}
	s.journal = j
	return nil
}

var errOutboxRecord = errors.New("it has an unknown format: start the release that wrote it")

func applySnapshot(found map[uint64]*Receipt, b []byte) (generation uint64, err error) {
	generation, b, ok := cutUvarint(b)
	for ok && len(b) > 0 {
		var record []byte
		record, b, ok = cutCounted(b)
		ok = ok && applyRecord(found, record) == nil
	}
	if !ok {
		return 0, errOutboxRecord
	}
	return generation, nil
}

func applyRecord(found map[uint64]*Receipt, record []byte) error {
	id, rest, ok := cutUvarint(record[min(1, len(record)):])
	if !ok {
		return errOutboxRecord
	}
	switch r := found[id]; record[0] {
	case recordAdded:
		address, payload, ok := cutCounted(rest)
		if !ok || wire.ScanHead(payload, new(wire.Sections)) != nil {
			return errOutboxRecord
		}
		found[id] = &Receipt{id: id, address: string(address), payload: slices.Clone(payload)}
	case recordServed:
		if r != nil {
			r.served = append(r.served, string(rest))
		}
	case recordEnded:
		delete(found, id)
	default:
		return errOutboxRecord
	}
	return nil
}

func cutUvarint(b []byte) (value uint64, rest []byte, ok bool) {
	value, size := binary.Uvarint(b)
	return value, b[max(size, 0):], size > 0
}

func cutCounted(b []byte) (field, rest []byte, ok bool) {
	size, b, ok := cutUvarint(b)
	if !ok || size > uint64(len(b)) {
		return nil, nil, false
	}
	return b[:size], b[size:], true
}

// commit writes the new records with one sync, and accepts the messages among them. If that fails, their
// senders wait for the hops instead.
func (o *outbox) commit() {
	o.mu.Lock()
	records := o.records
	s := o.store
	o.records = nil
	o.mu.Unlock()
	if len(records) == 0 {
		return
	}
	err := o.write(s, records)
	if err != nil && !s.isFailing {
		o.node.log.Error("the outbox cannot be written: publishes and events are acknowledged when their hops have them",
			"dir", s.dir, "error", err)
	}
	s.isFailing = err != nil
	if s.isFailing {
		return
	}
	o.mu.Lock()
	for _, x := range records {
		if x.kind == recordAdded {
			o.answer(x.receipt, outcomeOf(cause.Accepted, nil))
		}
	}
	o.mu.Unlock()
	if s.journal.Size() > max(compactOutboxAbove, 2*o.bytes.Load()) {
		if err := o.compact(s); err != nil {
			o.node.log.Warn("the outbox cannot be compacted", "dir", s.dir, "error", err)
		}
	}
}

func (o *outbox) write(s *outboxStore, records []outboxRecord) (err error) {
	if s.journal == nil {
		err = s.open(o.node, map[uint64]*Receipt{})
	} else {
		err = o.mend(s)
	}
	if err != nil {
		return err
	}
	for _, x := range records {
		s.generation++
		s.journal.Append(s.generation, x.append(nil))
	}
	return s.journal.Commit()
}

// mend stores the waiting messages again, if the journal is broken or its directory has been deleted.
func (o *outbox) mend(s *outboxStore) error {
	if _, err := s.journal.Reclaim(); err != nil || s.journal.Broken() == nil {
		return err
	}
	return o.compact(s)
}

// compact replaces the journal by a snapshot of the messages that wait.
func (o *outbox) compact(s *outboxStore) error {
	snapshot, err := s.journal.Rotate()
	if err != nil {
		return err
	}
	var records []outboxRecord
	o.mu.Lock()
	for _, r := range o.all {
		if r.isStored {
			records = append(records, outboxRecord{recordAdded, r, ""})
			for _, hop := range r.served {
				records = append(records, outboxRecord{recordServed, r, hop})
			}
		}
	}
	o.mu.Unlock()
	return snapshot.Write(func(w io.Writer) error {
		_, err := w.Write(binary.AppendUvarint(nil, s.generation))
		var record, counted []byte
		for i := 0; err == nil && i < len(records); i++ {
			record = records[i].append(record[:0])
			counted = append(binary.AppendUvarint(counted[:0], uint64(len(record))), record...)
			_, err = w.Write(counted)
		}
		return err
	})
}

func (o *outbox) closeStore() {
	o.commit()
	o.mu.Lock()
	s := o.store
	stored := 0
	for _, r := range o.all {
		stored += int(bit(r.isStored))
	}
	o.mu.Unlock()
	if stored > 0 {
		if err := o.write(s, nil); err != nil {
			o.node.log.Error("the outbox cannot be written: its publishes and events may be lost", "dir", s.dir, "messages", stored, "error", err)
		} else {
			o.node.log.Warn("publishes and events remain in the outbox: the next start sends them",
				"dir", s.dir, "messages", stored)
		}
	}
	if s != nil && s.journal != nil {
		if err := s.journal.Close(); err != nil {
			o.node.log.Error("the outbox cannot be closed", "dir", s.dir, "error", err)
		}
	}
}
