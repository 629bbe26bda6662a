package forwarder

import (
	"container/heap"
	"sync"
)

// alarms calls send queues back at times between the ticks of the node's clock. A queue has at most
// one alarm: the earliest that it asked for.
type alarms struct {
	sooner chan struct{} // signals that the earliest alarm has changed

	mu   sync.Mutex // a leaf
	list alarmList
}

// alarmSlot is a send queue's place among the alarms. alarms.mu guards it.
type alarmSlot struct {
	at    int64 // 0 if the queue has no alarm
	index int
}

// set has the queue's handleAlarm called at a time, or earlier.
func (a *alarms) set(q *sendQueue, at int64) {
	a.mu.Lock()
	switch {
	case q.alarm.at == 0:
		q.alarm.at = at
		heap.Push(&a.list, q)
	case at < q.alarm.at:
		q.alarm.at = at
		heap.Fix(&a.list, q.alarm.index)
	}
	first := a.list[0] == q
	a.mu.Unlock()
	if first {
		signal(a.sooner)
	}
}

// next returns the time of the earliest alarm, or 0.
func (a *alarms) next() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.list) == 0 {
		return 0
	}
	return a.list[0].alarm.at
}

// due removes and returns the queues whose alarm is due.
func (a *alarms) due(at int64) (queues []*sendQueue) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for len(a.list) > 0 && a.list[0].alarm.at <= at {
		q := heap.Pop(&a.list).(*sendQueue)
		q.alarm.at = 0
		queues = append(queues, q)
	}
	return queues
}

// alarmList is a heap.
type alarmList []*sendQueue

func (x alarmList) Len() int           { return len(x) }
func (x alarmList) Less(i, j int) bool { return x[i].alarm.at < x[j].alarm.at }
func (x alarmList) Swap(i, j int) {
	x[i], x[j] = x[j], x[i]
	x[i].alarm.index, x[j].alarm.index = i, j
}

func (x *alarmList) Push(v any) {
	q := v.(*sendQueue)
	q.alarm.index = len(*x)
	*x = append(*x, q)
}

func (x *alarmList) Pop() any {
	old := *x
	q := old[len(old)-1]
	old[len(old)-1] = nil
	*x = old[:len(old)-1]
	return q
}
