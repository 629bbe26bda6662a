// Package textfile decodes text as editors and shells save it. Read first: ToUTF8.
package textfile
