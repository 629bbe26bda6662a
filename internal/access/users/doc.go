// Package users reads and edits the users file, which has each user's password verifiers, role and
// allow lists. Read [Parse] in file.go first.
package users
