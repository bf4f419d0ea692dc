package codec

// fsMatcher improves the matches of a chunk by what it knows of file systems: inodes and log of XFS (inodes.go, logitems.go, logpieces.go), and the
// checksums of ext4's inodes (extinode.go). A job owns it. It reads old content, and writes no tokens.
type fsMatcher struct {
	changes   []VolumeChange
	frameType uint8
	logs      *inodeLogs   // the Encoder's
	logged    []loggedItem // what the piece has written to logs
}
