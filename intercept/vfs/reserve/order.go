package reserve

// Writer is a kind of write to a provider node's store. Its value is the number of eighths of the
// reserve that it leaves free.
type Writer int64

// The writers, in the order in which they stop. Each has space to finish or undo the work of those
// before it. The remaining half of the reserve is left to running machines, standby disks and the
// node's metadata.
const (
	NewPacks   Writer = 8
	SmallPacks Writer = 7 // they keep quiet machines protected, and may carry discards
	Ingestion  Writer = 6
	Compaction Writer = 4 // recompression, deduplication and repairs
)

// Leaves returns how many bytes of a reserve the writer leaves free.
func (w Writer) Leaves(reserve int64) int64 { return reserve / 8 * int64(w) }

// Last returns how many bytes of a reserve stay free while a node empties a pack that is mostly
// dead. That work is outside the order of the writers, because it gives back more space than it
// takes, and the others may be waiting for that space.
func Last(reserve int64) int64 { return min(reserve/16, 16<<20) }
