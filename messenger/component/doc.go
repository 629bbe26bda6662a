// Package component writes KubeFox components: programs that take events from the router over a gRPC
// stream, and answer them.
//
// Start from [Connect]. Its handler is called with each request that one of the component's routes
// takes, and may use Call to ask other components. The values of events are JSON text.
package component
