package disk

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/durable"
)

// Use says how likely it is that a machine uses the place of a disk. The values are ordered, and
// are sent between computers.
type Use uint32

const (
	Unused   Use = 0 // a missing or empty file
	Occupied Use = 1 // it may have content
	Written  Use = 2 // it was detached, and has been written to since; for a device or an export, that cannot be ruled out
)

// Inspect returns the use of the place of a disk that has not been added, and the bytes that its
// file occupies. It does not open the disk. left is the most recently detached disk of the volume.
func Inspect(s Spec, left Left) (use Use, allocated int64) {
	wasLeft := left.Kind == s.Kind && left.Place == s.Place
	if s.Kind != Raw {
		if wasLeft {
			return Written, 0
		}
		return Occupied, 0
	}

	var st unix.Stat_t
	if unix.Stat(s.Place, &st) != nil || st.Size == 0 { // opening the disk reports a path that cannot be used
		return Unused, 0
	}

	written := wasLeft
	if side, err := loadSidecar(vfs.Default, (&records{spec: s}).sidecarPath()); err == nil && side != nil {
		seen, _ := side.seen()
		written = side.LetGo && seen != stampOf(&st)
	}

	if written {
		return Written, st.Blocks * 512
	}
	return Occupied, st.Blocks * 512
}

// busyPath returns the path of a marker which records that a disk was in use when it was added. The
// marker holds the reason.
func (r *records) busyPath() string { return r.fs.PathJoin(r.dir, r.spec.ID.String()+".busy") }

// refuseBusy durably refuses a new disk that another process is using. A retry would take the disk
// when its machine is next off.
func (r *records) refuseBusy(cause error) error {
	r.refusal = fmt.Errorf("%w; %s", cause, busyAdvice)
	recordErr := durable.WriteFile(r.fs, r.busyPath(), r.busyPath()+".tmp", []byte(cause.Error()+"\n"))
	return errors.Join(r.refusal, recordErr)
}

const busyAdvice = "it is unchanged, and Weir will not take it later. Once no machine needs it, add it again; if it is still listed, detach it first"

// checkNotRefused returns ErrBusy if refuseBusy was called for the disk, also before a restart.
func (r *records) checkNotRefused() error {
	if r.refusal != nil {
		return r.refusal
	}
	_, err := r.fs.Stat(r.busyPath())
	switch {
	case err == nil:
		return fmt.Errorf("%w, or was when it was added; %s", ErrBusy, busyAdvice)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return fmt.Errorf("reading the recorded state of the disk: %w", err)
}
