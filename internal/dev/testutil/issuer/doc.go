// Package issuer is an OAuth 2 authorization server for tests, on loopback. Read first: New in issuer.go.
package issuer
