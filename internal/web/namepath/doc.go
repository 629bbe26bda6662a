// Package namepath follows names through the table, so that the console can draw a message's way to its
// end. Read [Follow] first.
//
// A route with a wildcard says little until it is given a name. With these routes, and a sender to old.news,
//
//	old.*  -->  route:$1
//	news   -->  amqp://broker/news
//
// the steps are old.news → route:news, and news → amqp://broker/news. The first route appears as it is
// written only while no name takes it, or while too many do.
package namepath
