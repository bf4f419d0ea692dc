// Package exit defines the exit codes of weir and maps errors to them. Scripts depend on the codes,
// so they never change.
package exit
