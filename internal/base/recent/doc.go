// Package recent lets callers share a result that is costly to find. Read [Value.Get] first.
package recent
