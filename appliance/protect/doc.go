// Package protect copies the disks of a running machine to a gateway in rounds.
//
// A round begins, writes the ranges that have changed, and is sealed or aborted. A sealed round is
// a recovery point in which all disks are from one moment. The writes of an aborted round stay in
// the volumes, where no recovery point shows them, so an interrupted first copy is not repeated.
//
//	Source   reads one machine: a VM through its hypervisor, or a server through its kernel
//	Target   the gateway, in the same process or behind the REST API (package remote)
//	Run      the loop between them: intervals, retries, the lease, reports, and the gateway's orders
//	Round    what a Source writes to, with the comparison that sends only what differs
//
// # Change tracking
//
// Every round has an ID. When a round begins, the gateway names for each disk the sealed round that
// its copy descends from (Disk.Since). If the source knows every range that has changed since that
// round, it sends those ranges. Otherwise it compares the whole disk. A source must therefore keep
// the changes since one round until it learns that a later one was sealed.
//
// # Checks
//
// Change tracking can miss a change, so the gateway also names a range that the round compares with
// the source (Disk.Check). One difference discredits the tracking of all disks. The round is then
// aborted, and the next one compares and repairs everything.
package protect
