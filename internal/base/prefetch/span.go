//go:build amd64 || arm64

package prefetch

import "unsafe"

//go:noescape
func span(p unsafe.Pointer, n uintptr)

//go:noescape
func toRead(p unsafe.Pointer, n uintptr)
