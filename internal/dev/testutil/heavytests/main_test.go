package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestItSelectsHeavyTestsAndThoseWhoseCountsRise(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"heavy_test.go": "//go:build heavy\n\npackage p\nconst rounds = 100\nfunc TestSlow() {}\nfunc helper() {}",
		"light_test.go": "//go:build !heavy\n\npackage p\nconst rounds = 1",
		"soak_test.go":  "//go:build soak\n\npackage p\nfunc TestSoak() { _ = rounds }",
		"quick_test.go": `package p
			var total = 2 * rounds
			func (g game) play() { _ = total }
			func TestMain() { _ = rounds }
			func TestCounted() { _ = rounds }
			func TestCountedThroughAMethod() { game{}.play() }
			func TestQuick() { helper := 1 }`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got, err := heavyTests(dir)
	want := []string{"TestCounted", "TestCountedThroughAMethod", "TestSlow"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}
