// Package canary takes the steps of routectl canary. It raises a new address's share of a name by ordinary
// edits, and takes them back if package verdict says so. Read [Run.advance] first.
//
//	        ┌── the step has passed ──┐
//	        ▼                         │
//	begin ──┴──▶ 5% ──▶ 25% ──▶ 50% ──┴──▶ 100%
//	              └──────┴───────┴───────▶ taken back
//
// The table is the only state that lasts, so a new Run goes on from the share that it finds there. Each
// edit names the revision of the reading that it follows from.
package canary
