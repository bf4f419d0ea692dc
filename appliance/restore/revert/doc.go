// Package revert reverts volumes to a recovery point. It chooses and pins the point, takes a
// snapshot of the present state, and waits for the standby disks. Package
// appliance/restore/revert/reverter writes the blocks.
package revert
