package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/fingerpost/fingerpost/internal/net/socket"
)

func TestTheUnitRestartsUnlessAnOperatorIsNeeded(t *testing.T) {
	unit, err := os.ReadFile("../../deploy/packaging/debian/fingerpost.service")
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`(?m)^Environment=` + noRestartVariable + `=(\d+)$`).FindSubmatch(unit)
	if found == nil || !strings.Contains(string(unit), fmt.Sprintf("\nRestartPreventExitStatus=%s\n", found[1])) {
		t.Fatal("the unit does not give the router the status that prevents a restart")
	}
	noRestart, _ := strconv.Atoi(string(found[1]))
	for _, c := range []struct {
		err              error
		usual, underUnit int
	}{
		{errors.New("unknown key"), exitUsage, noRestart},
		{fmt.Errorf("listen: %w", socket.ErrAddressInUse), exitFailure, noRestart},
		{errors.New("NATS does not answer"), exitFailure, exitFailure},
	} {
		for variable, want := range map[string]int{"": c.usual, string(found[1]): c.underUnit} {
			t.Setenv(noRestartVariable, variable)
			if got := statusForManager(c.usual, c.err); got != want {
				t.Errorf("%v, with %q: got the status %d, want %d", c.err, variable, got, want)
			}
		}
	}
}
