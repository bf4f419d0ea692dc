// Package group tracks the state of each group on a node: its queue of points to ingest, its newest
// point, and which points are retained or pinned. A Scheduler hands groups that have work to the
// workers.
//
// A point is retained while the cluster keeps it, and expired afterwards. An expired point stays in
// the index while a standby disk or a pending manifest pins it.
//
// Each Group has two locks, and neither is visible outside this package. The work lock, taken
// through Group.Exclusive, serializes all writers of the group's index entries. The other guards
// the fields, and is never held during I/O.
package group
