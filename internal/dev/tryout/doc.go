// Package tryout has what "make cluster" and "make demo" need to run servers on loopback, and to
// leave none behind. Start at [Command].
package tryout
