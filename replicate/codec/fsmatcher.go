package codec

// fsMatcher improves the matches of a chunk using file-system formats: XFS inodes and the XFS log
// (inodes.go, logitems.go, logpieces.go), and the checksums of ext4 inodes (extinode.go). Each job
// has its own. It reads old content but writes no tokens.
type fsMatcher struct {
	changes   []VolumeChange
	frameType uint8
	logs      *inodeLogs   // owned by the Encoder
	logged    []loggedItem // items that the piece wrote to XFS logs
}
