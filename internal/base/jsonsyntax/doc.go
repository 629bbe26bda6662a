// Package jsonsyntax says where and why JSON that a person wrote is invalid. Read first: Explain.
package jsonsyntax
