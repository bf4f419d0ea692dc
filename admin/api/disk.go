package api

import "time"

// Disk is a standby disk: the disk of a destination VM, to which a volume is replicated.
type Disk struct {
	ID       string  `json:"id"`
	Volume   string  `json:"volume"`
	VolumeID string  `json:"volume_id"`
	GroupID  string  `json:"group_id,omitempty" doc:"UUID of the volume's group"`
	Kind     string  `json:"kind" enum:"raw,block,nbd"`
	Place    string  `json:"place"`
	Node     string  `json:"node,omitempty" doc:"provider node that writes the disk"`
	State    string  `json:"state" enum:"new,checking,applying,clean,conflict,failed,detached,unknown" doc:"unknown while the cluster does not answer"`
	Point    Point   `json:"point" doc:"the point that the disk shows"`
	Behind   bool    `json:"behind" doc:"there is a committed point that the disk does not show yet"`
	Policy   string  `json:"policy,omitempty" doc:"what to do in conflict: refuse, resync, overwrite, or erase, which is resync for the first fill and refuse afterwards"`
	Applied  uint64  `json:"applied_bytes" doc:"bytes written to the disk since its node started"`
	Change   uint64  `json:"change_bytes,omitempty" doc:"bytes to write to bring the disk to its next point; absent if unknown or 0"`
	Changed  uint64  `json:"changed_bytes,omitempty" doc:"how many of those bytes have been written"`
	Took     float64 `json:"last_change_seconds,omitempty" doc:"time taken to bring the disk to its latest point"`
	Error    string  `json:"error,omitempty"`
	Conflict []Range `json:"conflict,omitempty" doc:"ranges that were changed by somebody else"`
	Lost     []Range `json:"lost,omitempty" doc:"the first 1024 ranges of which no good copy is reachable; the disk has, or will get, a marker text in place of their data"`

	Compared time.Time `json:"compared,omitzero" doc:"when all of it was last read and found equal to its point; absent: not since its node started"`
}

// Range is a run of bytes.
type Range struct {
	Off int64 `json:"off"`
	Len int64 `json:"len"`
}

// DiskAdd is the request to add a standby disk.
type DiskAdd struct {
	Volume string `json:"volume" doc:"name or UUID"`
	Kind   string `json:"kind" enum:"raw,block,nbd"`
	Place  string `json:"place" doc:"absolute path at the provider node, or URI for nbd"`
	Node   string `json:"node,omitempty" doc:"provider node; may be left out when there is one"`
	Policy string `json:"policy,omitempty" doc:"what to do if the disk holds other data: refuse, resync, overwrite, or erase, which is resync for the first fill and refuse afterwards" enum:"refuse,resync,overwrite,erase"`
}

// DiskRepair is the result of repairing a standby disk that differed from its recovery point.
type DiskRepair struct {
	Found DiskReport  `json:"found" doc:"the comparison before the repair"`
	After *DiskReport `json:"after,omitempty" doc:"the comparison after the repair; absent when nothing differed"`
	Saved string      `json:"saved,omitempty" doc:"file at the disk's node with what was replaced; remove it when it is not needed"`
}

// DiskReport is the result of comparing a standby disk with the recovery point that it should hold.
type DiskReport struct {
	Disk    Disk    `json:"disk"`
	Point   Point   `json:"point"`
	Equal   bool    `json:"equal"`
	Checked int64   `json:"checked_bytes"`
	Differ  []Range `json:"differ,omitempty"`
	Want    string  `json:"state_hash_want" doc:"state hash in the commit of the point"`
	Got     string  `json:"state_hash_got" doc:"state hash of the disk's bytes"`
}
