// Package web is the HTTP listener: probes, metrics, and the pages /topology and /health. It also
// mounts the HTTP API (package api), the console (package console) and the adapters' handlers. Read
// handler in server.go first.
package web
