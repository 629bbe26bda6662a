// Package event is the Go client of the router's EDRI events. A component handles some types of event,
// and sends events.
//
// Make a [Manager] with [New], give it handlers with [Manager.Request] and [Manager.Response], and call
// [Manager.Run]. [Manager.Put] sends an event.
package event
