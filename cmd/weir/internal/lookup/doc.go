// Package lookup resolves the groups, volumes and recovery points that a command line names, by
// asking the daemon.
package lookup
