// Package jobs runs long operations independently of the requests that start them. A job has
// progress, a log and a result, and can be cancelled until its work calls noreturn.Pass.
//
// Each job is a file, DATA/admin/jobs/ID.json, which is written durably before the job starts and
// again when it ends. A job that is still marked as running at startup was interrupted, and is
// reported as such. It is not restarted, because only an operator knows whether it still makes
// sense. The latest jobsKept finished jobs are kept.
//
// The Manager owns the goroutines of its jobs. Close cancels them and waits for them.
package jobs
