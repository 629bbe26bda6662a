package proto

import "uuid"

// NewID returns a random UUID (version 4).
func NewID() string { return uuid.NewV4().String() }
