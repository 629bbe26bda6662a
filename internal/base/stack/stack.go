package stack

// Grow8K makes the calling goroutine's stack at least 8 KiB.
func Grow8K() { reserve[[5 << 10]byte](nil) }

// Grow16K makes the calling goroutine's stack at least 16 KiB.
func Grow16K() { reserve[[10 << 10]byte](nil) }

// reserve has a frame of the size of Frame, which it never touches while use is nil.
//
//go:noinline
func reserve[Frame any](use func(Frame)) {
	if use != nil {
		var frame Frame
		use(frame)
	}
}
