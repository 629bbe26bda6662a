// Package api serves the management operations of admin.Core as JSON under /api/v1/. Read the table
// in endpoints.go first, then call.serve, which every request passes.
//
// The package decides who the caller is and whether a web page may speak for them (access.go). What
// the caller may do is decided by admin.Core. openapi.yaml describes the endpoints, and a test holds
// it to the table.
package api
