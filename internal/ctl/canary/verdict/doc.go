// Package verdict says whether a new version does worse than the old one, from two readings of their
// name. It is pure. Read [Judge] first.
package verdict
