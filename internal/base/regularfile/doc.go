// Package regularfile opens a file only if it is regular, because opening a pipe could block for ever. Read first: Open.
package regularfile
