// Package nats connects the router to NATS, and can run a server inside its process.
//
// Read Open in conn.go first. Callers see subjects, buckets, logs (log.go) and messages, and no type
// of the client library.
package nats
