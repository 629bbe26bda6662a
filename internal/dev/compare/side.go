package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/dev/compare/workload"
)

const (
	module        = "github.com/fingerpost/fingerpost"
	playerPackage = "./internal/dev/compare/player"
	// playLimit only ends a player that hangs. Most workloads need a tenth of a second.
	playLimit = 5 * time.Minute
)

// side is one version of the product.
type side struct {
	name   string
	player string // the path of the program
	notes  string // the result of readNotes
}

// buildSide builds the player against a commit, or against the working tree if commit is empty.
func buildSide(scratch, commit string) (s *side, err error) {
	s = &side{name: cmp.Or(commit, "this tree")}
	defer func() {
		if err != nil {
			err = fmt.Errorf("build the player for %s: %w", cmp.Or(commit, "this tree"), err)
		}
	}()
	dir, err := os.MkdirTemp(scratch, "side")
	if err != nil {
		return nil, err
	}
	source, err := checkOut(dir, commit)
	if err != nil {
		return nil, err
	}
	if s.notes, err = readNotes(source); err != nil {
		return nil, err
	}
	home := filepath.Join(dir, "module")
	if err := writeModule(home, source); err != nil {
		return nil, err
	}
	overlay, err := writeOverlay(dir)
	if err != nil {
		return nil, err
	}
	s.player = filepath.Join(dir, "player")
	_, err = output(home, "go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-w", "-overlay", overlay, "-o", s.player, playerPackage)
	return s, err
}

// checkOut returns a directory that has the source of a commit, or the working tree.
func checkOut(dir, commit string) (source string, err error) {
	if commit == "" {
		return os.Getwd()
	}
	archive := filepath.Join(dir, "source.tar")
	if _, err := output(".", "git", "archive", "--prefix=source/", "-o", archive, commit); err != nil {
		return "", err
	}
	_, err = output(dir, "tar", "-xf", archive)
	return filepath.Join(dir, "source"), err
}

// writeModule makes a module of the player and the internal packages that it imports. Both sides
// thus meet the same brokers, and the compiler lets the player use only a side's public packages.
func writeModule(home, source string) error {
	paths, err := output(".", "go", "list", "-deps", playerPackage)
	if err != nil {
		return err
	}
	for path := range strings.FieldsSeq(paths) {
		dir, isOurs := strings.CutPrefix(path, module+"/")
		if !isOurs || !strings.HasPrefix(dir, "internal/") {
			continue
		}
		files, _ := filepath.Glob(filepath.Join(dir, "*.*")) // The pattern is valid.
		for _, file := range files {
			if err := copyReplacing(file, filepath.Join(home, file), module+"/internal/", "player/internal/"); err != nil {
				return err
			}
		}
	}
	header := fmt.Sprintf("module player\nrequire %s v0.0.0\nreplace %[1]s => %q\n", module, source)
	return errors.Join(
		copyReplacing(filepath.Join(source, "go.mod"), filepath.Join(home, "go.mod"), "module "+module+"\n", header),
		copyReplacing(filepath.Join(source, "go.sum"), filepath.Join(home, "go.sum"), "", ""),
	)
}

// writeOverlay returns a file for "go build -overlay", with which every dial goes through
// net.DefaultResolver.Dial. A simulated clock needs connections in memory, and the package messenger
// has no option for that. The product's own source stays as it is.
func writeOverlay(dir string) (path string, err error) {
	const (
		dial     = "func (d *Dialer) DialContext(ctx context.Context, network, address string) (Conn, error) {\n"
		redirect = "if DefaultResolver.Dial != nil { return DefaultResolver.Dial(ctx, network, address) }\n"
	)
	root, err := output(".", "go", "env", "GOROOT")
	if err != nil {
		return "", err
	}
	original := filepath.Join(strings.TrimSpace(root), "src", "net", "dial.go")
	changed := filepath.Join(dir, "dial.go")
	if err := copyReplacing(original, changed, dial, dial+redirect); err != nil {
		return "", err
	}
	text, err := json.Marshal(map[string]any{"Replace": map[string]string{original: changed}})
	if err != nil {
		return "", err
	}
	path = filepath.Join(dir, "overlay.json")
	return path, os.WriteFile(path, text, 0o644)
}

func copyReplacing(from, to, old, replacement string) error {
	text, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return os.WriteFile(to, bytes.ReplaceAll(text, []byte(old), []byte(replacement)), 0o644)
}

// output runs a program in dir, and returns what it prints.
func output(dir, program string, args ...string) (string, error) {
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	cmd.Stderr = os.Stderr
	text, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", program, args[0], err)
	}
	return string(text), nil
}

// play runs the workload of a seed in a process of its own.
func (s *side) play(seed uint64, isLogged bool) (c workload.Counts, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), playLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, s.player, fmt.Sprint("-seed=", seed), fmt.Sprint("-log=", isLogged))
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400")
	var logs bytes.Buffer
	cmd.Stderr = &logs
	text, err := cmd.Output()
	if err != nil {
		return c, fmt.Errorf("the player of %s has no result: %w\n%s%s", s.name, cmp.Or(ctx.Err(), err), text, &logs)
	}
	if isLogged {
		fmt.Printf("\nthe log of %s:\n%s", s.name, &logs)
	}
	return c, json.Unmarshal(text, &c)
}
