package mesh

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/store/statefile"
)

// While a named component is connected and reactive, a file beside its ack log holds its resume point:
// the stamp after which it has wanted the publishes of all its present subscriptions. The file is
// removed when the component leaves, so a router that starts finds only the files of the components
// that its own end has cut off. Their first setup replays from that point, or from their position if
// that is later. Like the ack log, the file is not synced.
//
// A component that the running router sends away resumes in the same way, from the point in memory. It
// has returnWait to do so. Later it may have been at another router, and have had those publishes there.

const returnWait = time.Minute

const (
	resumeFormat = "version 1\n%019d\n" // The length is fixed, so one write replaces the content.
	resumeDir    = "%%resume"           // See unsentDir.
)

// resumeState is guarded by session.mu.
type resumeState struct {
	point     int64     // the resume point of the present connection, or 0
	owed      int64     // the resume point of an earlier connection, until it is used; otherwise 0
	owedUntil time.Time // when owed lapses; zero if it comes from an earlier run
}

func (m *Mesh) resumeFile(name string) string {
	return filepath.Join(m.opts.Acks, resumeDir, statefile.Name(name))
}

// mayResume excludes the members of a cluster, which replay at every setup.
func (s *session) mayResume() bool {
	m := s.mesh
	return m.retained != nil && !m.opts.InCluster && s.named && !s.isRouter.Load()
}

// loadResumePoint reads the file of a new session.
func (s *session) loadResumePoint() {
	if !s.mayResume() || s.mesh.opts.Acks == "" {
		return
	}
	name := s.mesh.resumeFile(s.name)
	text, err := statefile.Read(name, 1<<10)
	if err == nil {
		_, err = fmt.Sscanf(string(text), resumeFormat, &s.resume.owed)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.resume.owed = 0
		s.mesh.opts.Log.Error("a resume point cannot be read as version 1, so only msg_from decides what is replayed",
			"component", s.name, "file", name, "error", err)
	}
}

// owedSince returns the stamp after which the router has made the component miss publishes, or notHeld.
func (s *session) owedSince() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	hasLapsed := !s.resume.owedUntil.IsZero() && time.Now().After(s.resume.owedUntil)
	if s.resume.owed <= 0 || hasLapsed {
		return notHeld
	}
	return s.resume.owed
}

// saveResumePoint replaces the resume point. The caller holds s.mu.
func (s *session) saveResumePoint(stamp int64) {
	if !s.mayResume() || s.conn == nil {
		return
	}
	s.resume = resumeState{point: max(stamp, 1)}
	if s.mesh.opts.Acks == "" {
		return
	}
	name := s.mesh.resumeFile(s.name)
	s.reportLogError(os.MkdirAll(filepath.Dir(name), 0o700))
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE, 0o600)
	if err == nil {
		_, err = fmt.Fprintf(file, resumeFormat, s.resume.point)
		err = errors.Join(err, file.Close())
	}
	s.reportLogError(err)
}

// dropResumePoint forgets the resume point, and removes its file. The caller holds s.mu.
func (s *session) dropResumePoint() {
	hasFile := s.resume != (resumeState{}) && s.resume.owedUntil.IsZero() && s.mesh.opts.Acks != ""
	s.resume = resumeState{}
	if hasFile {
		s.reportLogError(os.Remove(s.mesh.resumeFile(s.name)))
	}
}

// sendAway closes a connection whose component has not asked to leave, and lets the component resume.
func (c *conn) sendAway(reason string) {
	s := c.session.Load()
	s.mu.Lock()
	if point := s.resume.point; point != 0 && s.conn == c {
		s.dropResumePoint()
		s.resume = resumeState{owed: point, owedUntil: time.Now().Add(returnWait)}
		s.reactive = false // A publish that the closing connection lost would count as sent.
		s.withheld = withholdingKnown
	}
	s.mu.Unlock()
	c.transport.close(goingAway, reason)
}
