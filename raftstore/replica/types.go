package replica

import "github.com/weirstor/weir/raftstore/disk"

// Disks are described by package disk.
type (
	DiskSpec   = disk.Spec
	DiskStatus = disk.Status
	Report     = disk.Report
)
