// Package keyfile recognises files of keys and certificates that must be converted before Go can
// load them. Its one function is [CheckFormat].
package keyfile
