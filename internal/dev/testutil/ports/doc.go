// Package ports gives tests addresses that they listen at later, or never. Read first: Reserve.
package ports
