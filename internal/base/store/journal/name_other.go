//go:build !unix

package journal

// hasName matters only for a folder that was moved, which Windows does not allow while it has open files.
func (systemFile) hasName() bool { return false }
