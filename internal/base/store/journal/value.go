package journal

import (
	"bytes"
	"fmt"
	"io"
	"strings"
)

// damagedMark is part of the name of each file that a repair saves.
const damagedMark = ".damaged-"

// valuePrefix distinguishes the files of values from all other files.
const valuePrefix = "value."

// valueFile returns the file name for a value. A value's name consists of letters, digits and "-".
func (j *Journal) valueFile(name string) (string, error) {
	return valuePrefix + name, checkValueName(name)
}

func checkValueName(name string) error {
	odd := func(c rune) bool {
		return c != '-' && (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z')
	}
	if name == "" || strings.ContainsFunc(name, odd) {
		return fmt.Errorf("%q is not a valid name for a value", name)
	}
	return nil
}

// ReadValue returns the value that WriteValue stored under the name. The error wraps os.ErrNotExist
// if there is none.
func (j *Journal) ReadValue(name string) ([]byte, error) {
	file, err := j.valueFile(name)
	if err != nil {
		return nil, err
	}
	b, err := load(j.disk, join(j.dir, file))
	if err != nil {
		return nil, fmt.Errorf("read value %s: %w", name, err)
	}
	j.remember(file, b)
	return b, nil
}

func (j *Journal) remember(file string, value []byte) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.values[file] = bytes.Clone(value)
}

// WriteValue durably stores a small value in a file of its own. A crash leaves either the old or
// the new value.
func (j *Journal) WriteValue(name string, value []byte) error {
	file, err := j.valueFile(name)
	if err != nil {
		return err
	}
	j.valuesMu.Lock()
	defer j.valuesMu.Unlock()
	if err := j.gone(); err != nil {
		return fmt.Errorf("write value %s: %w", name, err)
	}
	if _, err := place(j.disk, j.dir, file, write(bytes.NewReader(value))); err != nil {
		return fmt.Errorf("write value %s: %w", name, err)
	}
	j.remember(file, value)
	return nil
}

// write returns a function that copies r into a file.
func write(r io.Reader) func(f file) error {
	return func(f file) error {
		_, err := io.Copy(io.NewOffsetWriter(f, 0), r)
		return err
	}
}

// WriteFile creates a file atomically and durably, and its directory if necessary. Only their owner
// can access them.
func WriteFile(dir, name string, content []byte) error {
	err := system{}.mkdir(dir)
	if err == nil {
		_, err = place(system{}, dir, name, write(bytes.NewReader(content)))
	}
	return err
}
