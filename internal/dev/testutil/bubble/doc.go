// Package bubble runs a test on a simulated clock. Tests call Test in place of synctest.Test.
package bubble
