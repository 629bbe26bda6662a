// Compare plays seeded workloads with two versions of the product, and fails where the newer one is
// clearly worse. "make compare" runs it at the root of the repository, and CONTRIBUTING.md says what
// to do about a finding.
//
//	side.go       builds the player against one version, and runs it
//	judge.go      what is clearly worse
//	intended.go   the differences that are meant
//	workload/     a seed becomes a workload
//	player/       plays one workload, and counts
//
// An accepted job is lost if it is neither completed nor in a queue, has become a dead letter although it
// is valid, or lacks the copy of a fan-out. One more lost job than the release has is a finding, and no
// intended difference excuses it.
//
// A run also counts the pre-settled jobs that are dropped, the jobs that are stranded in a queue, failed,
// doubled or out of their session's order, and the attempts that they use up. A copy that is left in a
// queue counts as doubled or late if reading the queue would make it so. Such a count is clearly worse if
// it exceeds the release's by a fifth and by three more. A suspect seed is played ten times, and fails the
// run only if the tree's best round is worse in either way than the release's worst.
package main
