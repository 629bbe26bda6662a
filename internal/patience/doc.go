// Package patience decides how long a copy may wait for its hop. Read [MayWait].
//
// A broker keeps a message until a consumer gets to it, so a timeout surprises a sender whose receiver
// is only slow. But a long job looks like a hang, so a copy that has a better place does not wait longer.
//
// The package is pure.
package patience
