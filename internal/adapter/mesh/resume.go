package mesh

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/fingerpost/fingerpost/internal/base/store/statefile"
)

// While a named component is connected and reactive, a file beside its ack log holds its resume point:
// the stamp after which it has wanted the publishes of all its present subscriptions. The file is
// removed when the component leaves, so a router that starts finds only the files of the components
// that its own end has cut off. Their first setup replays from that point, or from their position if
// that is later. Like the ack log, the file is not synced.

const (
	resumeFormat = "version 1\n%019d\n" // The length is fixed, so one write replaces the content.
	resumeDir    = "%%resume"           // See unsentDir.
)

// resumeState is guarded by session.mu.
type resumeState struct {
	owed    int64 // the resume point of an earlier run, until it is used; otherwise 0
	isSaved bool  // this run has written the file
}

func (m *Mesh) resumeFile(name string) string {
	return filepath.Join(m.opts.Acks, resumeDir, statefile.Name(name))
}

// mayResume excludes the members of a cluster, which replay at every setup.
func (s *session) mayResume() bool {
	m := s.mesh
	return m.opts.Acks != "" && m.retained != nil && !m.opts.InCluster && s.named && !s.isRouter.Load()
}

// loadResumePoint reads the file of a new session.
func (s *session) loadResumePoint() {
	if !s.mayResume() {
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

// owedSince returns the stamp after which a restart has made the component miss publishes, or notHeld.
func (s *session) owedSince() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.resume.owed <= 0 {
		return notHeld
	}
	return s.resume.owed
}

// saveResumePoint replaces the resume point. The caller holds s.mu.
func (s *session) saveResumePoint(stamp int64) {
	if !s.mayResume() || s.conn == nil {
		return
	}
	s.resume = resumeState{isSaved: true}
	name := s.mesh.resumeFile(s.name)
	s.reportLogError(os.MkdirAll(filepath.Dir(name), 0o700))
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE, 0o600)
	if err == nil {
		_, err = fmt.Fprintf(file, resumeFormat, max(stamp, 1))
		err = errors.Join(err, file.Close())
	}
	s.reportLogError(err)
}

// dropResumePoint removes the file. The caller holds s.mu.
func (s *session) dropResumePoint() {
	if s.resume != (resumeState{}) {
		s.resume = resumeState{}
		s.reportLogError(os.Remove(s.mesh.resumeFile(s.name)))
	}
}
