// Package restoregroup replaces a group's directory with content from the cluster. A restore fills
// the new directory while the group is closed. A failback fills it while another gateway still runs
// the group, and switches over when that gateway hands the group back. It writes into the outdated
// volumes (follower.go), after saving their unsent writes (unsent.go). failback.go drives that for
// a direct failback, which the gateway runs by itself, and package failbackservice for a failback
// that a node coordinates.
package restoregroup
