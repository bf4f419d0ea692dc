// Package target defines the interface between the protocol frontends (target/nbd, target/iscsi)
// and the block devices that they serve.
//
// A frontend translates protocol requests into calls on a Device. Live volumes, read-only recovery
// points and writable clones all implement Device, so the same frontend code serves them all. A
// Device returns the sentinel errors of this package, possibly wrapped. Only a frontend converts
// them to an errno or to SCSI sense data.
package target
