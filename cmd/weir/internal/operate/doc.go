// Package operate implements the commands that administer a daemon itself: alerts, events, jobs,
// the audit log, users, tokens, contexts, configuration backups, diagnostics and the version.
package operate
