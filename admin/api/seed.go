package api

import "time"

// SeedAdd names a disk image that was carried to a daemon's computer.
type SeedAdd struct {
	Source  string `json:"source" query:"source" required:"true" doc:"an NBD URI, or the absolute path of an image, archive or block device"`
	Format  string `json:"format,omitempty" query:"format" doc:"QEMU's name for the image format; detected when absent"`
	Others  bool   `json:"others,omitempty" query:"others" doc:"also read the files that the image names, such as a backing file; otherwise such an image is refused"`
	Gateway string `json:"gateway,omitempty" query:"gateway" doc:"at a node, the only gateway that may use the seed; all gateways when absent"`
}

// Seed is a carried disk image whose blocks need not cross the link. It is not a recovery point.
type Seed struct {
	ID        string    `json:"id"`
	Source    string    `json:"source"`
	Gateway   string    `json:"gateway,omitempty" doc:"the only gateway that may use it"`
	DataBytes int64     `json:"data_bytes" doc:"its size without zeroes"`
	UsedBytes int64     `json:"used_bytes" doc:"read for first copies, restores and failbacks so far"`
	Unpacked  bool      `json:"unpacked,omitempty" doc:"the source is compressed, and the data directory holds an unpacked copy"`
	Expires   time.Time `json:"expires" doc:"when it is removed unless it is used"`
	Problem   string    `json:"problem,omitempty" doc:"why its last use has failed"`
	Warning   string    `json:"warning,omitempty" doc:"only when it is added: the node may lack the space for the first copies"`
}

// SeedList is the list of a daemon's seeds.
type SeedList struct {
	Items []Seed `json:"items"`
}
