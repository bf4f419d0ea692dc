// Package daemon holds the state and resources of the running process: its role, configuration,
// start phase, event log, memory budget, data directory, listening sockets and TLS files. It
// calls no other component.
package daemon
