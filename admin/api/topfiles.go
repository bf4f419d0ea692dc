package api

import "time"

// TopFiles says which files of a volume cost the most bytes on the wire.
type TopFiles struct {
	Volume    string      `json:"volume"`
	Since     time.Time   `json:"since" doc:"start of the count: it begins anew with the gateway"`
	Wire      int64       `json:"wire_bytes" doc:"of all data chunks of the volume in committed epochs"`
	Changed   int64       `json:"changed_bytes" doc:"bytes of these that differed from what was there before"`
	Files     []TopFile   `json:"files" doc:"the dearest first, by what lies at each offset now"`
	Omitted   int         `json:"omitted" doc:"files that are not listed"`
	Elsewhere []TopRegion `json:"elsewhere" doc:"what belongs to no file: journal, bitmaps, what was deleted since; the dearest first"`
	Forgotten int64       `json:"forgotten_wire_bytes" doc:"of many cheap ranges that are no longer told apart"`
	Notes     []string    `json:"notes,omitempty"`
}

// TopFile is what the content, the inode and the extent tree of one file, or the blocks of a directory, have cost.
type TopFile struct {
	Path    string       `json:"path"`
	Inode   uint64       `json:"inode"`
	Type    string       `json:"type" enum:"file,directory,symlink,other"`
	Size    int64        `json:"size"`
	Wire    int64        `json:"wire_bytes"`
	Changed int64        `json:"changed_bytes"`
	Classes []ClassBytes `json:"classes" doc:"changed bytes by class"`
}

// TopRegion is TopFile for a kind of region.
type TopRegion struct {
	Region  string       `json:"region"`
	Wire    int64        `json:"wire_bytes"`
	Changed int64        `json:"changed_bytes"`
	Classes []ClassBytes `json:"classes" doc:"changed bytes by class"`
}
