// Package ascending finds the items that can keep their places when a list is reordered. Read [LongestRun] first.
package ascending
