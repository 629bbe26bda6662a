// Package keyorder keeps the jobs of a key in their queue's order while a hash group's workers come and go.
// Read [Queues.Admit].
//
// A key's jobs are out at one name, or wait to be routed. For example, the jobs 1 to 3 are out at the
// name a, whose worker stops:
//
//	event                 out     waiting
//	2 returns             1, 3    2          a job that returns waits until no other is out
//	4 arrives             1, 3    2, 4       only the first waiting job may go
//	1 is done, 3 returns  none    2, 3, 4    they go to the name b, in this order
//
// The package is pure. A job is its position in the queue. No method reads all the jobs of a key.
package keyorder
