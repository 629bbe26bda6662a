//go:build heavy

package compat

// clusterReleases are the releases whose clusters "make interop" opens.
var clusterReleases = copiedReleases
