// Package pull holds the decisions of a source that need no lock: whether its settings are valid, how the
// table stores them, how many messages to have in flight, and how long to wait after back-pressure. Read
// [Source.Check] first, and then [Pace]. Times are nanoseconds on the caller's clock.
package pull
