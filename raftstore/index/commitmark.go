package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/crc32c"
)

// commitMarkName is the file of the commitMark in the index's directory.
const commitMarkName = "COMMITTED"

// commitMark detects that the database has lost the end of its log, which Pebble takes for a write
// that a crash has interrupted. Each stored point gets a serial number, which is written to the
// database with the point, and to a file once the point is durable. The file can lag but is never
// ahead, so it needs no sync, and its errors only weaken the check. It is safe for concurrent use.
type commitMark struct {
	mu      sync.Mutex
	file    vfs.File // nil if it could not be opened
	last    uint64   // the last serial number that was given out
	written uint64
}

// open returns ErrDamaged if the file has a higher serial number than the database.
func (m *commitMark) open(db *kv, fs vfs.FS, dir string) error {
	err := db.scan([]byte{keySerial}, func(_, v []byte) error {
		if len(v) != 8 {
			return fmt.Errorf("%w: serial number of %d bytes", ErrDamaged, len(v))
		}
		m.last = max(m.last, binary.BigEndian.Uint64(v))
		return nil
	})
	if err != nil {
		return err
	}

	name := fs.PathJoin(dir, commitMarkName)
	b, _ := durable.ReadFile(fs, name, 12)
	if len(b) == 12 && crc32c.Sum(b[:8]) == binary.LittleEndian.Uint32(b[8:]) {
		if stored := binary.LittleEndian.Uint64(b); stored > m.last {
			return fmt.Errorf("%w: the end of its log is lost: %d updates were stored, and it knows of %d", ErrDamaged, stored, m.last)
		}
	}

	if f, err := fs.OpenReadWrite(name, durable.Category); err == nil {
		m.file = f
	}
	return nil
}

// HasNumberedPoints reports whether a build that writes serial numbers has stored a point in the
// index, or has rebuilt it.
func (d *DB) HasNumberedPoints() bool {
	d.mark.mu.Lock()
	defer d.mark.mu.Unlock()
	return d.mark.last > 0
}

// Checkpoint is like Sync, and also makes Open detect the loss of anything that was committed
// before. It precedes the deletion of packs: an index that had silently forgotten a move would
// treat the only copy of the blocks as garbage.
func (d *DB) Checkpoint() error {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()

	b := d.db.NewBatch()
	serial, err := d.mark.add(b, ident.GroupID{})
	if err == nil {
		err = b.Commit(pebble.Sync)
	}
	if err = errors.Join(err, b.Close(), d.checkNotLost()); err != nil {
		return fmt.Errorf("snapshot index: sync: %w", err)
	}

	d.mark.durable(serial)
	return nil
}

// add adds the next serial number to the batch that stores a point of the group, and returns it.
func (m *commitMark) add(b writeBatch, g ident.GroupID) (serial uint64, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.last++
	return m.last, b.Set(append([]byte{keySerial}, g.UUID[:]...), binary.BigEndian.AppendUint64(nil, m.last), nil)
}

// durable records that the batch with the serial number is on stable storage.
func (m *commitMark) durable(serial uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.file == nil || serial <= m.written {
		return
	}
	b := binary.LittleEndian.AppendUint64(nil, serial)
	if _, err := m.file.WriteAt(binary.LittleEndian.AppendUint32(b, crc32c.Sum(b)), 0); err == nil {
		m.written = serial
	}
}

func (m *commitMark) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.file != nil {
		_ = m.file.Close()
		m.file = nil
	}
}
