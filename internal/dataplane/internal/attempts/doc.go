// Package attempts is a source's ledger of failed attempts. It tells a bad job from an outage of the
// workers. Read [Ledger.Fail].
//
// A broker sees one job at a time, so it can only count that job's failures, and an outage empties the
// queue into its dead letter. The ledger sees the whole pool. A failing job is in doubt until its pool
// has done a later job, and while any job is in doubt, the pool may have an outage:
//
//	failure     the job                   the failure counts
//	1 to 3      is tried again at once    always
//	from 4      lets the others pass      only if no job of its pool is in doubt
//
// Ten failures that count are the end of a job. From the tenth failure, each crash that does not count
// doubles the job's wait.
//
// Whether a pool works is a fact of the pool, so the ledgers of a node share one [Pools]. Its lock is a leaf.
// A pool is known by any [Pool], and a time is a duration since any fixed moment. No method reads the
// whole ledger, so an answer costs the same however many jobs fail.
//
// In an outage a source takes about 110 jobs, or its workers' prefetch if that is more, and one more
// every 5 s. It makes about 20 attempts a second. A long run of bad jobs passes at that pace, and
// then needs about 35 s more.
package attempts
