// Package memory holds the messages of all protocols to one bound. Read [Budget] first.
//
// The package only counts and advises: each protocol decides what it does when the budget is tight.
// Its locks are leaves.
package memory
