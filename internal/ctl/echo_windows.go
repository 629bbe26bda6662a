package ctl

import (
	"os"

	"golang.org/x/sys/windows"
)

// hideInput turns off the echo of a console, until restore. It fails if f is not a console.
func hideInput(f *os.File) (restore func(), err error) {
	console := windows.Handle(f.Fd())
	var was uint32
	if err := windows.GetConsoleMode(console, &was); err != nil {
		return nil, err
	}
	hidden := was&^windows.ENABLE_ECHO_INPUT | windows.ENABLE_LINE_INPUT | windows.ENABLE_PROCESSED_INPUT
	if err := windows.SetConsoleMode(console, hidden); err != nil {
		return nil, err
	}
	return func() { windows.SetConsoleMode(console, was) }, nil
}
