//go:build !linux && !darwin && !windows

package ctl

import (
	"errors"
	"os"
)

// hideInput is not offered on these systems: a password is read as from any other input.
func hideInput(*os.File) (restore func(), err error) {
	return nil, errors.New("not supported here")
}
