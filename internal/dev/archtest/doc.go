// Package archtest holds the rules of this repository as tests: which package may import which,
// which may use a dependency, and that links in the manual lead somewhere. Read first:
// TestImportsGoDownOnly. No other package imports it.
package archtest
