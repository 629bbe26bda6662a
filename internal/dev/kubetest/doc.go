// Package kubetest follows the manual's page on Kubernetes with real pods, and counts accepted
// against received messages meanwhile. It holds tests only. They have the build tag kubernetes, and
// "make test-kubernetes" runs them inside the node that node.sh starts. Read first: TestTheChart in
// chart_test.go.
//
// Each test has a Kubernetes namespace of its own, which enforces the pod security level restricted.
//
// The tests with the build tag heavy need no node. They render the chart, and "make interop" runs them.
package kubetest
