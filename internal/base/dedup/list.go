package dedup

import "slices"

// By keeps the first of the elements that have the same key, in their order. It overwrites list.
func By[E any, K comparable](list []E, keyOf func(E) K) []E {
	if len(list) < 2 {
		return list
	}
	seen := make(map[K]bool, len(list))
	return slices.DeleteFunc(list, func(e E) bool {
		key := keyOf(e)
		isRepeat := seen[key]
		seen[key] = true
		return isRepeat
	})
}

// List is [By] for elements that are their own keys.
func List[E comparable](list []E) []E { return By(list, func(e E) E { return e }) }
