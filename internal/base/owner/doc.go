// Package owner gives the files that a command writes to the user who needs them, so that a command
// under sudo does not lock a service out. Read [Keep] first. Windows has no such owners.
//
// A file that is replaced loses its ACLs and its extended attributes.
package owner
