// Package listen closes what a client opened to an HTTP server and sent nothing on, when the server ends. Read first: CloseUnused.
package listen
