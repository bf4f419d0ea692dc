package api

import "time"

// PointFiles is a directory of a volume at a point.
type PointFiles struct {
	Volume     string      `json:"volume"`
	Point      string      `json:"point"`
	Path       string      `json:"path"`
	FileSystem string      `json:"file_system,omitempty" doc:"what was recognised on the volume; absent: no files can be named"`
	Items      []PointFile `json:"items" doc:"directories first, each by name"`
	Omitted    int         `json:"omitted" doc:"entries that are not listed"`
	Complete   bool        `json:"complete" doc:"false: the file system has more files or a longer journal than are looked at, or is damaged"`
	Notes      []string    `json:"notes,omitempty" doc:"notes and warnings about the listing"`
	Unreplayed string      `json:"unreplayed,omitempty" doc:"why the file system's journal was not replayed; reading its files then needs ignore_journal"`
}

// PointFile is an entry of a directory.
type PointFile struct {
	Name     string    `json:"name" doc:"a byte that is not UTF-8 is written as \\xNN; requests accept paths in this form"`
	Path     string    `json:"path"`
	Type     string    `json:"type" enum:"file,directory,symlink,other"`
	Size     int64     `json:"size"`
	Modified time.Time `json:"modified,omitzero"`
	Inode    uint64    `json:"inode"`

	Target string `json:"target,omitempty" doc:"target of a symbolic link"`
	// NTFS has none of the following.
	Mode     string  `json:"mode,omitempty" doc:"permissions in octal, such as 0644"`
	ModeText string  `json:"mode_text,omitempty" doc:"type and permissions as ls prints them, such as -rw-r--r--"`
	UID      *uint32 `json:"uid,omitempty"`
	GID      *uint32 `json:"gid,omitempty"`
	Links    uint32  `json:"links,omitempty" doc:"number of hard links"`
}
