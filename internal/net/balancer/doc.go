// Package balancer takes a client's address from the PROXY header that a load balancer sends. Read first: Listen.
package balancer
