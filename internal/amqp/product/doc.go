// Package product recognises a peer's software by its open frame, and reads what is special in its
// addresses and refusals. Read [Of] first.
package product
