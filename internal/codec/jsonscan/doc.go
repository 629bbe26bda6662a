// Package jsonscan finds the members of JSON objects without decoding or copying them. It accepts
// the grammar of RFC 8259 and leaves the check for UTF-8 to the caller. Read first: Object.
//
// The Skip functions take a text and an offset, and return the offset after what they skipped, or
// -1 if the text is malformed there.
package jsonscan
