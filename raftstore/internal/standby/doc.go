// Package standby answers the calls that add, list, verify, repair, move and detach standby disks,
// and that wait for them. It forwards each call to the disk's node, where package replica does the
// work.
package standby
