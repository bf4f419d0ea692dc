package api

// Export is the request to write a volume at a recovery point to an image on the daemon's machine.
type Export struct {
	Volume string `json:"volume"`
	File   string `json:"file" doc:"absolute path of a new file at the daemon's machine, outside its data directory"`
	Format string `json:"format,omitempty" enum:"raw,qcow2" doc:"absent: qcow2 for a name that ends in .qcow2, otherwise raw"`
}

// Exported describes a completed image.
type Exported struct {
	Volume string `json:"volume"`
	Point  Point  `json:"point"`
	File   string `json:"file"`
	Format string `json:"format"`
	Size   int64  `json:"size" doc:"bytes of the volume"`
	State  string `json:"state_hash" doc:"which the content has"`
}
