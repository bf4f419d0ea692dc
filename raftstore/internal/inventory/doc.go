// Package inventory has the rules by which the leader changes the record of a machine. Package
// rights decides who may ask for a change.
//
// # Invariants
//
//   - A machine's name never changes. Two groups share a name only if a gateway has replaced one by the other.
//   - A failover or a cutover gets its live place in the same Raft command as its fence.
//   - A live place that is replaced or ended becomes a former place, so that its node reports a machine that still runs there.
//   - Nobody takes over or fails over a retired machine, because its standby disks are being deleted.
//   - No session returns a machine to its home while it runs at its live place.
package inventory
