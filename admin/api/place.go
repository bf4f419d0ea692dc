package api

// FilePlace says where a file is stored on a volume.
type FilePlace struct {
	Volume string    `json:"volume"`
	Path   string    `json:"path"`
	Inode  uint64    `json:"inode"`
	Type   string    `json:"type" enum:"file,directory,symlink,other"`
	Size   int64     `json:"size"`
	Runs   []FileRun `json:"runs" doc:"its content, in address order; empty if it lies in the inode"`
}

// FileRun is one extent of a file.
type FileRun struct {
	FileOffset int64 `json:"file_offset"`
	Range      Range `json:"range" doc:"the range on the volume"`
}
