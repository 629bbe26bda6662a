// Package product recognises a peer's software by its open frame. Read [Of] first.
package product
