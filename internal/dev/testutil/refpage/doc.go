// Package refpage keeps the generated pages under docs/ in step with the code.
package refpage
