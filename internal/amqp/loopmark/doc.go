// Package loopmark encodes the two message annotations by which routers and forwarding messengers
// record a message's path. Read [Hash] first.
package loopmark
