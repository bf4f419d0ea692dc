package disk

import (
	"errors"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
)

// RecordedVolume returns the volume that the sidecar next to a raw file names, or the zero ID if
// the file has no sidecar. It returns ErrSidecar if the sidecar is damaged.
func RecordedVolume(path string) (ident.VolumeID, error) {
	r := records{spec: Spec{Kind: Raw, Place: path}}
	side, err := loadSidecar(vfs.Default, r.sidecarPath())
	if side == nil {
		return ident.VolumeID{}, err
	}
	return side.Volume, nil
}

// Unwritten reports whether it is certain that a raw file was detached with the volume v as it is
// at the point p, and that no program has written to it since. Damage of the medium does not count
// as a write. The caller must keep other programs from opening the file.
//
// A file that was detached at another point with the same state hash counts too. Such a match can
// be forged, so whoever uses the content must check each block against the leaves of p.
func Unwritten(path string, p ident.Point, v chain.VolumeState) bool {
	name := (&records{spec: Spec{Kind: Raw, Place: path}}).sidecarPath()
	side, _ := loadSidecar(vfs.Default, name) // a damaged sidecar proves nothing
	if side == nil || !side.LetGo || side.Phase != phaseClean || side.Volume != v.Volume || side.From.Size != v.Size {
		return false
	}

	sameContent := side.From.State == v.State && v.State != leaf.State{} // release 0.1.0 stores zero for any content
	if side.From.Point != p && !sameContent {
		return false
	}

	var file, record unix.Stat_t
	var uptime unix.Timespec
	fileErr := unix.Stat(path, &file)
	recordErr := unix.Stat(name, &record)
	clockErr := unix.ClockGettime(unix.CLOCK_BOOTTIME, &uptime)
	if errors.Join(fileErr, recordErr, clockErr) != nil {
		return false
	}
	if seen, whole := side.seen(); !whole || seen != stampOf(&file) {
		return false
	}

	// A program can reset the modification time, but not the time of the inode's last change. A
	// crash can lose both and keep the data.
	detached := record.Mtim.Nano()
	booted := time.Now().UnixNano() - uptime.Nano()
	return file.Ctim.Nano() <= detached && booted < detached
}
