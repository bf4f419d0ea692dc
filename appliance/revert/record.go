package revert

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

const (
	recordName     = "revert.json"
	recordBytesMax = 1 << 20
	patchPrefix    = "revert-patch-"
)

// record describes the latest revert that reached its write phase. The revert is unfinished while its span is open.
type record struct {
	Span       intercept.Span   `json:"span"`
	Volumes    []ident.VolumeID `json:"volumes"`
	To         ident.Seq        `json:"to"`     // end of the point
	Before     string           `json:"before"` // name of the snapshot of the state before the revert; empty if none was taken
	Patch      string           `json:"patch"`  // name of the file
	PatchBytes int64            `json:"patch_bytes"`

	// Recreating lists the volumes that the next revert is creating. They are empty until its record replaces this one.
	Recreating []ident.VolumeID `json:"recreating,omitempty"`
}

// loadRecord returns the record in dir; the zero record if there is none.
func loadRecord(dir string) (rec record, err error) {
	if err = durable.ReadJSON(filepath.Join(dir, recordName), recordBytesMax, &rec); errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return rec, err
}

func (rec record) store(dir string) error {
	return durable.ReplaceJSON(filepath.Join(dir, recordName), rec)
}

// sweep removes the patches in dir that rec does not need. A patch that cannot be removed only uses space until the next sweep.
func (rec record) sweep(dir string) {
	files, _ := os.ReadDir(dir)
	for _, f := range files {
		if strings.HasPrefix(f.Name(), patchPrefix) && (f.Name() != rec.Patch || !rec.Span.Open()) {
			_ = os.Remove(filepath.Join(dir, f.Name()))
		}
	}
}
