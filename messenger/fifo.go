package messenger

import "slices"

// compactAfter is how many items must have left a fifo before moving the rest is worth its cost.
const compactAfter = 1024

// fifo is a first-in, first-out queue. The zero value is empty.
type fifo[T any] struct {
	items []T
	first int
}

func (q *fifo[T]) len() int    { return len(q.items) - q.first }
func (q *fifo[T]) front() T    { return q.items[q.first] }
func (q *fifo[T]) push(item T) { q.items = append(q.items, item) }
func (q *fifo[T]) rest() []T   { return q.items[q.first:] }

func (q *fifo[T]) pop() {
	var none T
	q.items[q.first] = none
	q.first++
	if q.first == len(q.items) {
		q.items = q.items[:0]
		q.first = 0
	} else if q.first > compactAfter && q.first > len(q.items)/2 {
		n := copy(q.items, q.items[q.first:])
		clear(q.items[n:])
		q.items = q.items[:n]
		q.first = 0
	}
}

// removeIf calls take for each item in order, and removes those for which it returns true.
func (q *fifo[T]) removeIf(take func(T) bool) {
	q.items = q.items[:q.first+len(slices.DeleteFunc(q.rest(), take))]
}
