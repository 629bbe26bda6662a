// Package stack grows a new goroutine's stack in one cheap step. Read first: Grow8K.
//
// A goroutine begins with 2 KiB. Whenever that is used up, the runtime doubles the stack and adjusts
// every frame on it. A goroutine that is known to go deep saves most of that work if its stack grows
// while it has only a frame or two.
package stack
