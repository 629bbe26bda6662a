// Package refusal defines the error for input that no table may hold. It is a package of its own
// because routetable and its parsers all return that error.
package refusal
