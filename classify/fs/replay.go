package fs

import "github.com/weirstor/weir/target/ranges"

// Replay describes the result of replaying a file system's journal in memory.
type Replay struct {
	Blocks int        // number of blocks (sectors for XFS) that the journal replaces
	Over   ranges.Set // locations of those blocks
	// Cut explains to the user why the replay is incomplete, such as "its journal is on another
	// device". The file system is then shown without the remaining transactions. Cut is "" if the
	// replay is complete.
	Cut string
}
