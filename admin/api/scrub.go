package api

// ScrubResult is the result of reading everything that the provider stores.
type ScrubResult struct {
	Sound bool        `json:"sound" doc:"nothing is damaged, and every node was read"`
	Nodes []ScrubNode `json:"nodes"`

	Volumes []ScrubVolume `json:"volumes,omitempty" doc:"the gateway's own copies; absent at a provider node"`
	Clones  []string      `json:"clone_faults,omitempty" doc:"a message for each clone of this daemon that is damaged"`
}

// ScrubVolume is the scrub result of the gateway's copy of one volume.
type ScrubVolume struct {
	Volume    string  `json:"volume"`
	VolumeID  string  `json:"volume_id"`
	Bytes     int64   `json:"bytes" doc:"bytes that were read"`
	LostBytes int64   `json:"lost_bytes" doc:"bytes that are damaged and could not be repaired from the provider"`
	Lost      []Range `json:"lost,omitempty" doc:"the first 1024 ranges of those bytes"`

	LostFiles []string `json:"lost_files,omitempty" doc:"the paths of the files in the listed ranges, as far as the volume's file systems can be read"`
}

// ScrubNode is the scrub result of one node.
type ScrubNode struct {
	Node     string        `json:"node"`
	Packs    uint64        `json:"packs"`
	Bytes    uint64        `json:"bytes" doc:"bytes of packs that were read"`
	Damages  []ScrubDamage `json:"damages"`
	Repaired uint64        `json:"repaired_bytes" doc:"damaged bytes of volumes that were repaired from another replica"`
	Mended   uint64        `json:"mended_bytes" doc:"the same, from the gateway's own content of the volume"`
	Omitted  uint64        `json:"omitted" doc:"damages that are not listed"`
	Error    string        `json:"error,omitempty" doc:"why the node was not read"`

	DisksRepaired uint64 `json:"disks_repaired_bytes,omitempty" doc:"damaged bytes of standby disks that were rewritten"`
	DisksFailed   uint32 `json:"disks_failed,omitempty" doc:"standby disks that could not be read, or that differ from their point and were not repaired"`

	JournalDamaged uint64 `json:"journal_damaged_points,omitempty" doc:"damaged points that were removed from the node's journal; no stored point depends on them"`
}

// ScrubDamage is a range of a volume that a node cannot read from its own store. Reads go to
// another replica.
type ScrubDamage struct {
	Volume   string   `json:"volume"`
	VolumeID string   `json:"volume_id"`
	Range    Range    `json:"range"`
	Points   []uint64 `json:"points" doc:"end sequences of the kept points that show the range"`
	Error    string   `json:"error"`
}
