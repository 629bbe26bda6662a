//go:build race

package pattern

// underRace tells that everything takes ten times as long.
const underRace = true
