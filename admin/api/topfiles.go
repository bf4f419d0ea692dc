package api

import "time"

// TopFiles lists the files of a volume that cause the most replication traffic.
type TopFiles struct {
	Volume    string      `json:"volume"`
	Since     time.Time   `json:"since" doc:"start of the count: it begins again with the gateway"`
	Wire      int64       `json:"wire_bytes" doc:"bytes sent for all data chunks of the volume in committed epochs"`
	Changed   int64       `json:"changed_bytes" doc:"bytes of these that differed from what was there before"`
	Files     []TopFile   `json:"files" doc:"the most expensive first; bytes are attributed to the file that is at each offset now"`
	Omitted   int         `json:"omitted" doc:"files that are not listed"`
	Elsewhere []TopRegion `json:"elsewhere" doc:"regions outside files, such as the journal, bitmaps and deleted files; the most expensive first"`
	Forgotten int64       `json:"forgotten_wire_bytes" doc:"bytes sent for cheap ranges that are no longer listed separately"`
	Notes     []string    `json:"notes,omitempty"`
}

// TopFile is the traffic caused by one file's content, inode and extent tree, or by the blocks of a
// directory.
type TopFile struct {
	Path    string       `json:"path"`
	Inode   uint64       `json:"inode"`
	Type    string       `json:"type" enum:"file,directory,symlink,other"`
	Size    int64        `json:"size"`
	Wire    int64        `json:"wire_bytes"`
	Changed int64        `json:"changed_bytes"`
	Classes []ClassBytes `json:"classes" doc:"changed bytes by class"`
}

// TopRegion is like TopFile, for a kind of file system region.
type TopRegion struct {
	Region  string       `json:"region"`
	Wire    int64        `json:"wire_bytes"`
	Changed int64        `json:"changed_bytes"`
	Classes []ClassBytes `json:"classes" doc:"changed bytes by class"`
}
