package disk

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
)

// RecordedVolume returns the volume that the sidecar next to a raw file names, or the zero ID if the file has no sidecar. It returns
// ErrSidecar if the sidecar is damaged.
func RecordedVolume(path string) (ident.VolumeID, error) {
	r := records{spec: Spec{Kind: Raw, Place: path}}
	side, err := loadSidecar(vfs.Default, r.sidecarPath())
	if side == nil {
		return ident.VolumeID{}, err
	}
	return side.Volume, nil
}
