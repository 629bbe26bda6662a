//go:build !linux

package socket

import "errors"

// CanWatch reports false: only Linux has Watch.
func (r *Reader) CanWatch() bool { return false }

// Watch fails.
func (r *Reader) Watch(func()) (wake func(), err error) { return nil, errors.ErrUnsupported }
