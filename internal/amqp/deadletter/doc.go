// Package deadletter has what a router and a Messenger share about dead letters: which rejections call
// for none, and the annotations that say why a message is one. Read [Note.Annotate] first.
package deadletter
