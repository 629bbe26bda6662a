package socket

import (
	"cmp"
	"os"
	"sync"
	"syscall"
	"time"
)

// CanWatch reports whether Watch works for the connection.
func (r *Reader) CanWatch() bool { return r.raw != nil }

// Watch waits for input without a goroutine, whose stack would be the largest part of an idle
// connection. It calls ready once, on a new goroutine, when Fill has something to report or when wake is
// called. Neither a deadline nor closing the socket ends the wait.
func (r *Reader) Watch(ready func()) (wake func(), err error) {
	if r.end == 0 {
		r.Free()
	}
	id, err := watching.add(r.raw, ready)
	if err != nil {
		return nil, err
	}
	return func() { watching.wake(id) }, nil
}

// watching serves the whole process, like the runtime's poller, which in turn waits for it.
var watching watcher

// watcher is an epoll instance and its goroutine. Both exist while a socket is watched.
type watcher struct {
	mu      sync.Mutex // guards what follows; a leaf
	epoll   *os.File
	fd      int // of epoll
	watches map[int32]watch
	lastID  int32
}

type watch struct {
	socket syscall.RawConn
	ready  func()
}

func (w *watcher) add(socket syscall.RawConn, ready func()) (id int32, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.epoll == nil {
		if err := w.open(); err != nil {
			return 0, err
		}
	}
	w.lastID++
	for w.watches[w.lastID].ready != nil { // The ids have wrapped.
		w.lastID++
	}
	if err := w.control(syscall.EPOLL_CTL_ADD, socket, w.lastID); err != nil {
		w.closeIfUnused()
		return 0, err
	}
	w.watches[w.lastID] = watch{socket, ready}
	return w.lastID, nil
}

// wake ends a watch, unless it has ended.
func (w *watcher) wake(id int32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	x, ok := w.watches[id]
	if !ok {
		return
	}
	delete(w.watches, id)
	w.control(syscall.EPOLL_CTL_DEL, x.socket, id) // A closed socket has left by itself.
	w.closeIfUnused()
	go x.ready()
}

func (w *watcher) control(op int, socket syscall.RawConn, id int32) error {
	var err error
	closed := socket.Control(func(fd uintptr) {
		err = syscall.EpollCtl(w.fd, op, int(fd), &syscall.EpollEvent{Events: syscall.EPOLLIN | syscall.EPOLLONESHOT, Fd: id})
	})
	return cmp.Or(closed, err)
}

func (w *watcher) open() error {
	fd, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return err
	}
	err = syscall.SetNonblock(fd, true) // NewFile then gives it to the runtime's poller.
	epoll := os.NewFile(uintptr(fd), "epoll")
	raw, errRaw := epoll.SyscallConn()
	notPolled := epoll.SetReadDeadline(time.Time{})
	if err := cmp.Or(err, errRaw, notPolled); err != nil {
		epoll.Close()
		return err
	}
	w.epoll, w.fd, w.watches = epoll, fd, map[int32]watch{}
	go w.run(raw)
	return nil
}

func (w *watcher) closeIfUnused() {
	if len(w.watches) == 0 {
		w.epoll.Close()
		w.epoll, w.watches = nil, nil
	}
}

// run wakes the watches that have input, until the instance is closed.
func (w *watcher) run(epoll syscall.RawConn) {
	events, n := make([]syscall.EpollEvent, 64), 0
	poll := func(fd uintptr) bool {
		n, _ = syscall.EpollWait(int(fd), events, 0)
		return n != 0
	}
	for epoll.Read(poll) == nil {
		for _, e := range events[:max(n, 0)] {
			w.wake(e.Fd)
		}
	}
}
