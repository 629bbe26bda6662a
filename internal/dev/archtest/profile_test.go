package archtest

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// The build cache keys a package by the profile that it was compiled with, so the programs share
// compiled packages only if their profiles are equal. A symbolic link will not do, because the
// archive of a module version leaves it out.
func TestBothProgramsHaveTheSameProfile(t *testing.T) {
	read := func(program string) []byte {
		path := filepath.Join("..", "..", "..", "cmd", program, "default.pgo")
		info, err := os.Lstat(path)
		if err != nil {
			t.Fatal(err)
		}
		if !info.Mode().IsRegular() {
			t.Fatalf("%s is not a regular file", path)
		}
		profile, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return profile
	}
	if !bytes.Equal(read("router"), read("routectl")) {
		t.Error("the profiles differ: copy cmd/router/default.pgo to cmd/routectl")
	}
}
