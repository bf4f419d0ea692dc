// Package resumable sweeps the resumable operations of docs/dev/architecture.md with real daemons
// and commands. One sweep kills the command at each of its steps, and the other fills the disk of
// each daemon. In both, the operation must be finished or have changed nothing, its status must say
// which, and the content must equal a model. A third sweep fills each member of a pair.
//
// The table in operations_test.go has a row for each operation of the manual. A new operation needs
// only such a row.
package resumable
