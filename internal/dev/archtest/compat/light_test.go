//go:build !heavy

package compat

// clusterReleases are the oldest and the newest for "make test". heavy_test.go has those of "make interop".
var clusterReleases = []release{copiedReleases[0], copiedReleases[len(copiedReleases)-1]}
