// Package retain is the retention log. It holds every accepted publish for a limited time, so that
// a component or router that connects later can be sent what it missed. Read [Log.Append] first.
//
// The log has one record per line:
//
//	STAMP NAME FRAME
//	STAMP NAME ID FRAME
//
// STAMP is nanoseconds since 1970 in 16 hexadecimal digits, and grows with every record. NAME is
// the percent-encoded publisher. ID, in hexadecimal, is present if routers know the publish by an
// id that the frame lacks. In FRAME, ESC (0x1b) is written as ESC e and a newline as ESC n.
//
// Records are stored in segments, in memory or in files named after their first stamp. Only the
// last segment grows, and whole segments expire. A record is written, but not synced, before its
// publish is acknowledged: it survives a crash of the process, but perhaps not of the machine.
//
// [Log.ReadWanted] finds the records of some topics by an index in memory (index.go).
package retain
