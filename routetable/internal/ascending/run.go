package ascending

import "sort"

// LongestRun returns a longest subsequence of items that ascends strictly.
func LongestRun[T any](items []T, compare func(a, b T) int) []T {
	// ends[n] is the index of the lowest item that ends a run of length n+1.
	ends := make([]int, 0, len(items))
	back := make([]int, len(items))
	for i, x := range items {
		n := sort.Search(len(ends), func(n int) bool { return compare(items[ends[n]], x) >= 0 })
		if n > 0 {
			back[i] = ends[n-1]
		}
		if n == len(ends) {
			ends = append(ends, i)
		}
		ends[n] = i
	}
	run := make([]T, len(ends))
	if len(ends) == 0 {
		return run
	}
	for i, n := ends[len(ends)-1], len(ends)-1; n >= 0; n-- {
		run[n] = items[i]
		i = back[i]
	}
	return run
}
