package api

// Progress is a progress report of a long operation. Done and Total are in Unit, and a Total of 0
// means unknown.
type Progress struct {
	What  string `json:"what"`
	Done  int64  `json:"done"`
	Total int64  `json:"total"`
	Unit  string `json:"unit" doc:"bytes, points, disks or machines"`

	Waiting string `json:"waiting,omitempty" doc:"what the step is waiting for, if it has been held up for some time"`
	Note    string `json:"note,omitempty" doc:"what the step costs, to be shown once"`
	Outlook string `json:"outlook,omitempty" doc:"the time left and what happens next, to be shown beside the figures"`
}

// WaitResult is the result of waiting for a volume's replication.
type WaitResult struct {
	Volume    string  `json:"volume"`
	Point     Point   `json:"point" doc:"a committed point that has all that was written before the call"`
	Committed bool    `json:"committed"`
	Disks     []Disk  `json:"disks" doc:"the volume's disks; each shows the point or a later one"`
	Seconds   float64 `json:"seconds"`
}

// VerifyResult is the result of comparing volumes between the gateway and the provider.
type VerifyResult struct {
	Equal   bool           `json:"equal"`
	Volumes []VerifyVolume `json:"volumes"`
	Disks   []DiskReport   `json:"disks"`

	Machines []VerifyMachine `json:"machines,omitempty" doc:"comparisons with protected machines"`
}

// VerifyVolume compares one volume at one point.
type VerifyVolume struct {
	Volume   string   `json:"volume"`
	Point    Point    `json:"point"`
	Equal    bool     `json:"equal"`
	Gateway  string   `json:"gateway_state,omitempty" doc:"state hash from the gateway's bytes"`
	Provider []string `json:"provider_states" doc:"state hash of the commit at the provider"`
	Differ   []Range  `json:"differ,omitempty"`
	Damaged  []string `json:"damaged,omitempty" doc:"the sides that cannot read some of the differing ranges: gateway, provider"`
	Error    string   `json:"error,omitempty"`

	Right *RightSide `json:"right,omitempty" doc:"which side has the right content of the listed ranges; absent if none differs"`
}

// RightSide divides the bytes that differ between the gateway and the provider by the side that has
// the right content.
type RightSide struct {
	Gateway  int64 `json:"gateway_bytes" doc:"the gateway can read them, so hosts have used this content"`
	Provider int64 `json:"provider_bytes" doc:"only the provider can read them"`
	Neither  int64 `json:"lost_bytes" doc:"no side can read them"`
}

// VolumeRepair is the result of repairing the differences of a volume between the gateway and the
// provider.
type VolumeRepair struct {
	After    VerifyVolume `json:"after" doc:"the comparison after the repair"`
	Snapshot string       `json:"snapshot,omitempty" doc:"the snapshot that keeps the provider's content from before the repair"`
	Saved    string       `json:"saved,omitempty" doc:"a sparse file on the gateway with the blocks of an adopted image that were overwritten"`
}

// Explanation says how a volume, or a range of it, was classified and sent.
type Explanation struct {
	Volume  string          `json:"volume"`
	Range   Range           `json:"range"`
	Notes   []string        `json:"notes,omitempty" doc:"what is known of the volume: file system, partition table"`
	Parts   []ExplainPart   `json:"parts" doc:"regions of the range, in address order"`
	Changes *ExplainChanges `json:"changes,omitempty" doc:"the changes that the requested point, or else the newest one, made in the range; absent if there is no point"`
	Epochs  []ExplainEpoch  `json:"epochs" doc:"latest epochs that touched the volume, newest first"`
	Chunks  []ChunkCount    `json:"chunks" doc:"totals of the volume since the start; empty for a point"`

	Decisions []Decision `json:"decisions,omitempty" doc:"the latest packaging decisions in the range with their reasons, newest first; absent for a point"`
}

// ExplainChanges lists the changes of a recovery point, as the provider stores them.
type ExplainChanges struct {
	Point    Point          `json:"point"`
	Since    *Point         `json:"since,omitempty" doc:"earlier point that it was compared with; absent: nothing but zeroes"`
	Complete bool           `json:"complete" doc:"these are the changes of the point's own epoch; false: the point before it is not kept, and those of all epochs since the earlier one are listed"`
	Range    Range          `json:"range" doc:"the range that was examined"`
	Totals   []ExplainTotal `json:"totals" doc:"by class, of listed and omitted chunks"`
	Chunks   []ExplainChunk `json:"chunks" doc:"in address order"`
	Omitted  uint64         `json:"omitted" doc:"chunks that are not listed"`
}

// ExplainChunk is a run of changed blocks of one class.
type ExplainChunk struct {
	Class  string `json:"class"`
	Offset int64  `json:"offset"`
	Length int64  `json:"length"`
	Zero   bool   `json:"zero" doc:"the blocks are all zero at the point"`
}

// ExplainTotal sums the changed runs of one class.
type ExplainTotal struct {
	Class  string `json:"class"`
	Chunks uint64 `json:"chunks"`
	Bytes  uint64 `json:"bytes"`
}

// ExplainPart is a run of one region of the file system on the volume.
type ExplainPart struct {
	Range  Range  `json:"range"`
	Region string `json:"region"`
	Class  string `json:"class,omitempty" doc:"class that a write here gets in the path"`
	Path   string `json:"path,omitempty" doc:"file whose content, directory blocks, extent tree or inode it is"`
	Inode  uint64 `json:"inode,omitempty"`
	At     int64  `json:"file_offset,omitempty" doc:"in the content of the file"`
}

// ExplainEpoch is the replication cost of one epoch.
type ExplainEpoch struct {
	Point     Point        `json:"point"`
	Name      string       `json:"name,omitempty"`
	HostBytes int64        `json:"host_bytes"`
	WireBytes int64        `json:"wire_bytes" doc:"bytes of the point's packs, all volumes together"`
	Chunks    []ChunkCount `json:"chunks"`
}
