// Package verifiers gives tests the SCRAM verifiers of their users. Read first: Of.
package verifiers
