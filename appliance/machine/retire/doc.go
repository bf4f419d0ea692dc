// Package retire ends the protection of a machine for good, and frees its space.
//
// The request only marks the machine's record in the cluster. From then on, the cluster lets no
// gateway change or take the group, and locks no further points. Each daemon does its share when it
// sees the mark, so nothing depends on a host being online, and a crash needs no recovery:
//
//   - A gateway stops the protector, and deletes its copy.
//   - A node lists its standby files in the mark, detaches them, deletes them, and removes them from the list.
//   - A node deletes the group when its time has come. It does not override locks, so a wrong clock cannot shorten the minimum retention.
//
// The record of the gateway's host also lists the group, for a host that returns after the group is
// gone.
package retire
