package codec

import (
	"sort"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// View is the content of one volume at one point. Reads beyond the volume's size at that point
// yield zeroes. It is safe for concurrent use.
type View interface {
	ReadAt(p []byte, off int64) error
}

// Extent is a range that the epoch wrote. Tag is the write path's tag for the last write to it.
type Extent struct {
	Off, Len int64 // bytes; Len > 0
	Zero     bool  // the range reads as zeroes
	Tag      classify.Tag
}

// VolumeChange describes an epoch's writes to one volume.
type VolumeChange struct {
	Volume  ident.VolumeID
	Size    int64         // bytes, at the epoch's end
	Extents []Extent      // sorted by Off, not overlapping, within Size
	Old     View          // at the previous point
	New     View          // at the epoch's end
	State   leaf.State    // state hash of Old, in Scheme
	Scheme  leaf.Scheme   // of all leaves of the epoch, old and new
	Map     *classify.Map // file-system map; may be nil

	// Whole encodes every block that the extents touch in full, even one that is zero. The decoder
	// then needs no old content. Old must be nil, and State is the state hash of the blocks outside
	// the extents.
	Whole bool

	// Staging, if not nil, makes the packs write the staging volume, and the state hashes are then
	// that volume's. It must be set for all volumes of an epoch or for none, and their Old must be
	// a Partial.
	Staging Staging

	Sensitivity *Sensitivity // nil: use Options.Sensitivity
	Stored      Stored       // finds blocks of New that the provider already stores; may be nil

	layout *VolumeLayout // assigns the blocks to passes instead of Map in a resumed epoch; otherwise nil
}

// Within returns the extents that touch [off, end).
func (c *VolumeChange) Within(off, end int64) []Extent {
	xs := c.Extents[sort.Search(len(c.Extents), func(i int) bool { return c.Extents[i].Off+c.Extents[i].Len > off }):]
	return xs[:sort.Search(len(xs), func(i int) bool { return xs[i].Off >= end })]
}

// ClassCount holds the statistics of one class for one volume in one epoch.
type ClassCount struct {
	Chunks     uint64 `json:"chunks"`
	HostBytes  uint64 `json:"host_bytes"`  // bytes that the host wrote, after coalescing overlapping writes
	WireBytes  uint64 `json:"wire_bytes"`  // resulting pack bytes, including a proportional part of shared columns
	ShareBytes uint64 `json:"share_bytes"` // bytes that actually differ from the old content
}

const numClasses = classify.NumClasses

// ClassCounts is a ClassCount for each class.
type ClassCounts [classify.NumClasses]ClassCount

// Add adds the counts in o to c.
func (c *ClassCounts) Add(o *ClassCounts) {
	for i, n := range o {
		c[i].Chunks += n.Chunks
		c[i].HostBytes += n.HostBytes
		c[i].WireBytes += n.WireBytes
		c[i].ShareBytes += n.ShareBytes
	}
}

// VolumeSummary is the result of encoding a VolumeChange.
type VolumeSummary struct {
	Volume ident.VolumeID
	State  leaf.State // state hash of New
	Counts ClassCounts

	Encodings EncodingCounts

	// Scrambled estimates the bytes of compressible data that were overwritten with incompressible
	// data.
	Scrambled uint64
}

// add merges the summary of one piece into s.
func (s *VolumeSummary) add(o *VolumeSummary) {
	s.State = s.State.Plus(o.State)
	s.Counts.Add(&o.Counts)
	s.Encodings.Add(&o.Encodings)
	s.Scrambled += o.Scrambled
}

// Chunk is one packaged change, decoded. No two chunks of an epoch touch the same leaf block (4
// KiB).
type Chunk struct {
	Volume ident.VolumeID
	Off    int64 // bytes
	Len    int64 // bytes
	Class  classify.Class
	Zero   bool   // the range is zero now; Data is nil
	Data   []byte // Len bytes, valid during the call only

	// Whole, if not nil, is the new content of all leaf blocks that a data chunk touches. It is
	// valid as long as Data.
	Whole []byte

	// Unchanged marks a notice: the host rewrote Blocks leaf blocks between Off and Off+Len with
	// the same content. Other chunks may lie in that range. Data is nil and there is nothing to
	// apply.
	Unchanged bool
	Blocks    int64
}
