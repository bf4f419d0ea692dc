// Package workflow runs the procedures that take several API calls or wait for a daemon to reach a state: decisions about a group,
// failback, waits for replication, repair of standby disks, and clones of several groups.
//
// Each function takes an interface with the calls that it needs, which *client.Client implements. Nothing here prints: progress goes
// to a callback, which must not be nil. Cancelling the context ends the wait, but the daemon continues an operation that has begun.
package workflow
