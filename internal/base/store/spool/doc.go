// Package spool keeps bytes in temporary files, within one limit for all of them.
//
// The files have no name and are never synced: nothing of them outlives the process. Read first: Queue.
package spool
