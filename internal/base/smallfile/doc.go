// Package smallfile reads a file that the configuration names, within a size limit. Read first: Read.
package smallfile
