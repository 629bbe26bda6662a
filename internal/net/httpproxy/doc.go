// Package httpproxy opens a TCP connection through an HTTP proxy, by CONNECT (RFC 9110, 9.3.6). Read [Dial].
package httpproxy
