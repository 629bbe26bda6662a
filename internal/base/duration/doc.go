// Package duration reads times as people write them. Read Parse first.
package duration
