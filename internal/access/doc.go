// Package access says what a client may do: its role, and the addresses and routes that are its own. Read
// [Account] first. The packages users and tokenlogin make accounts, and the data plane and admin obey them.
package access
