//go:build !unix

package app

import (
	"log/slog"

	"github.com/fingerpost/fingerpost/internal/dataplane"
)

func boundByDescriptors(_ *slog.Logger, l dataplane.Limits, _ []Listener) dataplane.Limits {
	return l
}
