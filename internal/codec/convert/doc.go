// Package convert is the one table by which the adapters turn AMQP values into JSON and CBOR, and
// back. Read [Body] first.
//
//	AMQP                  JSON              CBOR
//	null, boolean         the same          the same
//	integers              number            integer
//	float, double         number, if finite float
//	string, symbol, char  string            text
//	uuid                  string            text
//	timestamp             RFC 3339 string   date (tag 0)
//	binary                base64 string     byte string
//	list, array           array             array
//	map                   object            map
//
// Decimals and described values have no other form. The key of a JSON object is a text or an integer.
//
// On the way back an integer is a long, or a ulong if it needs one, and any other number is a double.
// Maps keep their order, which is why no library decodes them. A value that would lose its meaning is
// an error. AMQP values have the Go types of package wire.
package convert
