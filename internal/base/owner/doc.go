// Package owner gives the files that a command writes to the user who needs them, so that a command
// under sudo does not lock a service out. Read [Keep] first. Windows has no such owners.
//
// A command that replaces a file keeps its owner, group and mode, or else fails. A file or directory
// that root creates goes to the owner of the nearest directory that already exists. ACLs and extended
// attributes are not kept.
package owner
