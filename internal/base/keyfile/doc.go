// Package keyfile checks files of keys and certificates, so that Go loads them whole or the user
// learns why not. Read first: [ReadPEM].
package keyfile
