// Package workflow runs the procedures that take several API calls or wait for a daemon to reach a
// state: decisions about a group, failback, waits for replication, repair of standby disks, moments
// and clones of several groups, and explanations of files.
//
// Each function takes a *client.Client, or an interface with those of its calls that it needs.
// Nothing here prints: progress goes to a callback, which must not be nil. Cancelling the context
// ends the wait, but the daemon continues an operation that has begun.
package workflow
