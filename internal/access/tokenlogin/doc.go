// Package tokenlogin turns the access token of an OAuth 2 issuer into an account. Read first: Verifier.Verify.
//
// Its locks are leaves.
package tokenlogin
