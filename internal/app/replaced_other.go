//go:build !unix

package app

import "os"

func hasNoLinks(os.FileInfo) bool { return false }
