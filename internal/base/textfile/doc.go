// Package textfile decodes text as editors and shells save it. Read first: Decode.
package textfile
