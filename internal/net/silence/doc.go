// Package silence judges whether a peer has fallen silent while its connection stays open.
//
// A peer is dead if its host no longer acknowledges, as after a power loss. It is mute if its host
// acknowledges but its program does not answer, as after a freeze. Users read "silent" for both.
//
// All protocols follow one rule. New work avoids a silent peer. Its connection is closed before the
// protocol's own time-out only if a replacement answers now, and the peer is either still dead on a
// fresh try, or a mute broker or router. A mute application may only be busy, so it is never closed
// early.
//
// Read first: (*Watch).Judge in watch.go. A Watch has no goroutine, and its lock is a leaf.
package silence
