// Package jwks verifies the signatures of JWTs with a JSON Web Key Set. Read first: Set.Verify.
package jwks
