// Package problemlines checks that problems are brief, in the output of routectl status and in the log.
package problemlines
