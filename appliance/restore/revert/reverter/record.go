package reverter

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
)

const (
	recordName  = "revert.json"
	markerName  = "revert.used" // says that the record must exist
	patchPrefix = "revert-patch-"
)

// record describes the latest revert that reached its write phase. The revert is unfinished while
// its span is open.
type record struct {
	Span       intercept.Span   `json:"span"`
	Volumes    []ident.VolumeID `json:"volumes"`
	To         ident.Seq        `json:"to"`     // end of the point
	Before     string           `json:"before"` // name of the snapshot of the state before the revert; empty if none was taken
	Patch      string           `json:"patch"`  // name of the file
	PatchBytes int64            `json:"patch_bytes"`

	// Recreating lists the volumes that the next revert is creating. They are empty until its
	// record replaces this one.
	Recreating []ident.VolumeID `json:"recreating,omitempty"`
}

func recordFile(dir string) recordfile.File { return recordfile.File(filepath.Join(dir, recordName)) }

// loadRecord returns the record in dir, or the zero record if there never was one.
func loadRecord(files durable.Files, dir string, repaired func(text string)) (rec record, err error) {
	object, err := recordFile(dir).Load(files, repaired)
	if err == nil {
		mark(files, dir)
		err = recordFile(dir).Decode(object, &rec)
	} else if errors.Is(err, os.ErrNotExist) {
		err = nil
		if marked(dir) {
			err = fmt.Errorf("%s %w: both of its files are missing", recordFile(dir), recordfile.ErrDamaged)
		}
	}
	return rec, err
}

func (rec record) store(files durable.Files, dir string) error {
	if err := recordFile(dir).Write(files, rec); err != nil {
		return err
	}
	mark(files, dir)
	return nil
}

func marked(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, markerName))
	return err == nil
}

// mark creates the marker. After a failure, such as on a full disk, the next load or store tries
// again.
func mark(files durable.Files, dir string) {
	if !marked(dir) {
		_ = files.Replace(filepath.Join(dir, markerName), []byte("This group is not opened without "+recordName+".\n"))
	}
}

// sweep removes the patches in dir that rec does not need. A patch that cannot be removed only uses
// space until the next sweep.
func (rec record) sweep(files durable.Files, dir string) {
	names, _ := files.FS().List(dir)
	for _, name := range names {
		if strings.HasPrefix(name, patchPrefix) && (name != rec.Patch || !rec.Span.Open()) {
			_ = files.FS().Remove(filepath.Join(dir, name))
		}
	}
}
