package prefetch

import "unsafe"

// Bytes asks for the first n bytes at p, to be written; n is 1 or more. Cost: that of a call, and an instruction for every 64 bytes.
func Bytes[T any](p *T, n uintptr) { span(unsafe.Pointer(p), n) }

// ToRead is Bytes for what is only read: other processors keep it too.
func ToRead[T any](p *T, n uintptr) { toRead(unsafe.Pointer(p), n) }

// Start asks for the line of the cache in which *p begins.
func Start[T any](p *T) { span(unsafe.Pointer(p), 1) }

// Whole asks for all of *p.
func Whole[T any](p *T) { span(unsafe.Pointer(p), unsafe.Sizeof(*p)) }
