// Package standby implements the commands for standby disks and for checking replicated data: weir
// disk, weir wait, weir verify and weir scrub.
package standby
