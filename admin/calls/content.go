package calls

import (
	"cmp"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// The content of volumes. Reading data and file names requires the operator role; viewers see only
// state.
var (
	ListPointRanges = declare[ListPointRangesIn, api.PointRanges]("listPointRanges", "GET /groups/{group}/snapshots/{point}/volumes/{volume}/ranges", Spec{
		Summary: "List the ranges of a volume that are not zero at a point",
	})

	ReadPoint = declare[ReadPointIn, Bytes]("readPoint", "GET /groups/{group}/snapshots/{point}/volumes/{volume}/content", Spec{
		Summary: "Read bytes of a volume at a point; for operators",
		Role:    Operator,
	})

	ListPointFiles = declare[ListPointFilesIn, api.PointFiles]("listPointFiles", "GET /groups/{group}/snapshots/{point}/files", Spec{
		Summary: "List a directory of a volume at a point",
		Role:    Operator,
	})

	ReadPointFile = declare[ReadPointFileIn, Bytes]("readPointFile", "GET /groups/{group}/snapshots/{point}/file", Spec{
		Summary: "Read a file at a point",
		Role:    Operator,
	})

	ReadPointArchive = declare[ReadPointArchiveIn, Bytes]("readPointArchive", "GET /groups/{group}/snapshots/{point}/archive", Spec{
		Summary: "A file or a directory tree at a point, with its metadata, as a tar archive; weir-skipped-files.txt in it lists the files that could not be read",
		Role:    Operator,
	})

	FindFile = declare[FindFileIn, api.FileSearch]("findFile", "POST /groups/{group}/file-search", Spec{
		Summary: "List the versions of a path in the stored points, and find its last good version in the journal",
		Role:    Operator,
		Long:    true,
	})

	PlaceFile = declare[PlaceFileIn, api.FilePlace]("placeFile", "GET /volumes/{volume}/file", Spec{
		Summary: "Show where a file is stored on a volume, or on VOLUME@POINT",
		Role:    Operator,
	})

	DiffVolume = declare[DiffVolumeIn, api.SnapshotDiff]("diffVolume", "POST /volumes/{volume}/diff", Spec{
		Summary: "Which files of a volume were created, changed, renamed or deleted between two points",
		Long:    true,
	})
)

// Within returns the part as a range of an object of size bytes. Without a length, the range extends
// to the end.
func (p Part) Within(size int64) (off, n int64, err error) {
	if p.Off < 0 || p.Len < 0 || p.Off > size || p.Len > size-p.Off {
		return 0, 0, fmt.Errorf("%w: %d bytes at %d of %d", api.ErrInvalid, p.Len, p.Off, size)
	}
	return p.Off, cmp.Or(p.Len, size-p.Off), nil
}

// ListPointRangesIn is the input of ListPointRanges.
type ListPointRangesIn struct {
	Group  string `path:"group"`
	Point  string `path:"point"`
	Volume string `path:"volume"`
	Part
}

// ReadPointIn is the input of ReadPoint.
type ReadPointIn struct {
	Group  string `path:"group"`
	Point  string `path:"point"`
	Volume string `path:"volume"`
	Part

	WithState bool `query:"with_state" doc:"append 16 bytes: the share of the sent blocks in the volume's state hash; off must be a multiple of 4096"`
}

// ListPointFilesIn is the input of ListPointFiles.
type ListPointFilesIn struct {
	Group  string `path:"group"`
	Point  string `path:"point"`
	Volume string `query:"volume" doc:"volume of the group; may be left out when there is one"`
	Path   string `query:"path" doc:"from the root of its file system; the root when absent"`
	Limit  int    `query:"limit" max:"100000" default:"1000" doc:"entries to list"`
}

// ReadPointFileIn is the input of ReadPointFile.
type ReadPointFileIn struct {
	Group  string `path:"group"`
	Point  string `path:"point"`
	Volume string `query:"volume" doc:"volume of the group; may be left out when there is one"`
	Path   string `query:"path" doc:"from the root of its file system; the root when absent"`
	Part
	IgnoreJournal bool `query:"ignore_journal" doc:"read although the file system's journal was not replayed; content may be outdated or wrong"`

	Time time.Time `query:"time" doc:"RFC 3339, the time of the point; if the point with this exact label is no longer stored, a node assembles it from the journal"`
}

// ReadPointArchiveIn is the input of ReadPointArchive.
type ReadPointArchiveIn struct {
	Group         string `path:"group"`
	Point         string `path:"point"`
	Volume        string `query:"volume" doc:"volume of the group; may be left out when there is one"`
	Path          string `query:"path" doc:"from the root of its file system; the root when absent"`
	IgnoreJournal bool   `query:"ignore_journal" doc:"read although the file system's journal was not replayed; content may be outdated or wrong"`

	Time time.Time `query:"time" doc:"RFC 3339, the time of the point; if the point with this exact label is no longer stored, a node assembles it from the journal"`
}

// FindFileIn is the input of FindFile.
type FindFileIn struct {
	Group  string `path:"group"`
	Volume string `query:"volume" doc:"volume of the group; may be left out when there is one"`
	Path   string `query:"path" required:"true" doc:"of a file or directory, as for listPointFiles, or as the host shows it"`

	Before time.Time `query:"before" doc:"RFC 3339; search as if it were this time now, which finds the version before the one of this time"`
}

// PlaceFileIn is the input of PlaceFile.
type PlaceFileIn struct {
	Volume string `path:"volume"`
	Path   string `query:"path" required:"true" doc:"from the root of its file system, after the name of its partition if there are several"`
}

// DiffVolumeIn is the input of DiffVolume.
type DiffVolumeIn struct {
	Volume string `path:"volume"`
	From   string `query:"from" required:"true" doc:"the earlier point, by name or end"`
	To     string `query:"to" doc:"the later point; the volume as it is now when absent"`
	Limit  int    `query:"limit" max:"1048576" default:"1000" doc:"files to list"`
}
