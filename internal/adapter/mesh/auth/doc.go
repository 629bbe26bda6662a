// Package auth authenticates Rembus components by challenge and response, and stores their public
// keys and shared secrets. Read [Login] first.
package auth
