// Package version says which build of Fingerpost is running. Start at [Current].
package version
