// Package atomicfile replaces a file so that a crash leaves the old or the new content. Read [Replace] first.
package atomicfile
