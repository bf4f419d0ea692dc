package fs

// Replay tells what a journal brings to its file system.
type Replay struct {
	Blocks int    // of the journal, sectors with XFS, that lie over the file system
	Over   Ranges // where they lie
	// Cut says why some of what the journal holds is not there, for people: "its journal is on another device". The file system is shown as
	// it was before that. "" when all is there.
	Cut string
}
