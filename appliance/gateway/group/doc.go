// Package group holds the consistency groups of a gateway.
//
// A Group is one open group: its write path, shipper, hooks and gate. Its Home is the part that
// also exists while the group is closed: name, stored Record and directories. An Entry tracks
// whether a group is opening, serving or failed, and the Set finds entries and volumes by name.
// Shared holds the resources that all groups use. A group never refers to another group.
//
// The packages disks and settings manage the standby disks and the settings of a group, and
// components.go connects them to it.
//
// Package gateway opens and closes groups. Long operations live in the packages below ops, and keep
// their per-group state in an Operation.
package group
