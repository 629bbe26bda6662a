// Package auth verifies the tokens of Kubernetes service accounts, either with the keys of a JWKS
// file or by the TokenReview API. Read first: Verifier.
package auth
