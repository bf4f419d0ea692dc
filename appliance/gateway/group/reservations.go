package group

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target/iscsi/scsi"
)

// reservationBytesMax bounds the record of one unit.
const reservationBytesMax = 16 << 20

// reservations stores persistent SCSI reservations (APTPL) in a directory, in one file per unit
// that is named by the unit's identifier.
type reservations struct {
	files durable.Files
	dir   string
}

var _ scsi.Store = (*reservations)(nil)

func openReservations(files durable.Files, dir string) (*reservations, error) {
	if err := files.MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("reservations: %w", err)
	}
	return &reservations{files, dir}, nil
}

func (r *reservations) path(id [16]byte) string {
	return filepath.Join(r.dir, hex.EncodeToString(id[:]))
}

// Load implements scsi.Store.
func (r *reservations) Load(id [16]byte) ([]byte, error) {
	f, err := os.Open(r.path(id))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reservations: %w", err)
	}
	defer f.Close()

	b, err := io.ReadAll(io.LimitReader(f, reservationBytesMax+1))
	if err == nil && len(b) > reservationBytesMax {
		err = fmt.Errorf("%s is larger than %d bytes", f.Name(), reservationBytesMax)
	}
	if err != nil {
		return nil, fmt.Errorf("reservations: %w", err)
	}
	return b, nil
}

// Save implements scsi.Store. After a power loss the file holds either the new record or the old
// one.
func (r *reservations) Save(id [16]byte, record []byte) error {
	path := r.path(id)
	if record == nil {
		if err := r.files.FS().Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("reservations: %w", err)
		}
		return r.files.FS().SyncDir(r.dir)
	}
	if err := r.files.Replace(path, record); err != nil {
		return fmt.Errorf("reservations: %w", err)
	}
	return nil
}
