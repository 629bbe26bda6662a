// Package packagetest runs what users install: the archive, the Debian package under a real
// systemd, and the image. It holds tests only. They have the build tag packages, and need root;
// "make test-packages" runs them. Read first: TestServiceRunsTheReadme in service_test.go.
//
// Each test has containers of its own, whose only network is their loopback. So the manual's
// commands run as they are written, on the default ports.
package packagetest
