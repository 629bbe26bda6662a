package proto

import "github.com/google/uuid"

// NewID returns a random UUID (version 4).
func NewID() string { return uuid.NewString() }
