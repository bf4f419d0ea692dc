// Package clones serves recovery points as disks on this machine, both for the admin API and for a
// gateway that performs an instant cutover.
package clones
