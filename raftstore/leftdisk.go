package raftstore

import (
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/replica"
)

// LeftDisk returns the standby disk of a volume that this node has most recently detached at a
// recovery point, or the zero value. It does not check what the disk holds now.
func (n *Node) LeftDisk(v ident.VolumeID) (disk.Left, error) {
	return replica.LeftDisk(n.folder.Path("replica"), v)
}

// StoreLeftDisk durably replaces the record that LeftDisk returns, for a disk that a clone has
// filled.
func (n *Node) StoreLeftDisk(v ident.VolumeID, l disk.Left) error {
	return replica.StoreLeftDisk(n.folder.Path("replica"), v, l)
}
