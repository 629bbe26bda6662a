package messenger

import "sync"

// worker runs functions one after the other, outside the locks of their callers. It has a goroutine
// only while it has work.
type worker struct {
	mu        sync.Mutex // guards the fields below; a leaf lock
	todo      work
	isRunning bool
}

// do schedules f, which must not block.
func (w *worker) do(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.todo = append(w.todo, f)
	if !w.isRunning {
		w.isRunning = true
		go w.run()
	}
}

func (w *worker) run() {
	for todo := w.take(); len(todo) > 0; todo = w.take() {
		todo.Run()
	}
}

func (w *worker) take() work {
	w.mu.Lock()
	defer w.mu.Unlock()
	todo := w.todo
	w.todo = nil
	w.isRunning = len(todo) > 0
	return todo
}

// wait returns when the functions that were scheduled before have run.
func (w *worker) wait() {
	done := make(chan struct{})
	w.do(func() { close(done) })
	<-done
}
