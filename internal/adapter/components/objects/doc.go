// Package objects reads and checks what the component broker is configured with: deployments,
// environments, releases and identities, from components.yaml and from operators' edits.
//
// Read first: Objects. Layer combines the file with the edits, and Scope gives a deployment its
// variables, secrets and adapters.
package objects
