package checkpoint

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/crc32c"
)

// Layout of the backup file: the sync mark, and at BackupSlotOffset a copy of the newest slot.
const (
	BackupName       = FileName + ".backup"
	BackupSlotOffset = 4096

	syncMarkMagic = "WEIRSYNC"
	syncMarkBytes = 40
	offMarkGroup  = 16
	offMarkSynced = 32
)

// backup is a second file with the newest checkpoint, and with a sequence number up to which the
// log was synced. Everything in it was durable elsewhere before it was written. The file therefore
// needs no sync of its own, and errors can be ignored: if it is missing, torn or out of date, only
// redundancy is lost. It is safe for concurrent use.
type backup struct {
	fs   vfs.FS
	name string

	mu     sync.Mutex
	file   vfs.File  // nil until the first write, and after an error
	synced ident.Seq // in the sync mark that this process wrote last
}

// read returns the copy of the checkpoint, which is nil if there is no valid one, and the sync
// mark.
func (b *backup) read() (s *State, group ident.GroupID, synced ident.Seq) {
	f, err := b.fs.Open(b.name)
	if err != nil {
		return nil, group, 0
	}
	defer f.Close()

	mark := make([]byte, syncMarkBytes)
	if n, _ := f.ReadAt(mark, 0); n == len(mark) {
		group, synced = decodeSyncMark(mark)
	}
	if state, err := readSlotAt(f, BackupSlotOffset); err == nil {
		s = &state
	}
	return s, group, synced
}

// decodeSyncMark returns zero values if b does not begin with a valid mark.
func decodeSyncMark(b []byte) (group ident.GroupID, synced ident.Seq) {
	le := binary.LittleEndian
	if len(b) < syncMarkBytes || string(b[:len(syncMarkMagic)]) != syncMarkMagic || le.Uint32(b[offVersion:]) != Version ||
		le.Uint32(b[offCRC:]) != crc32c.SumBlanked(b[:syncMarkBytes], offCRC) {
		return group, 0
	}
	copy(group.UUID[:], b[offMarkGroup:])
	return group, ident.Seq(le.Uint64(b[offMarkSynced:]))
}

func (b *backup) writeSyncMark(group ident.GroupID, synced ident.Seq) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if synced <= b.synced {
		return
	}

	b.synced = synced
	mark, le := make([]byte, syncMarkBytes), binary.LittleEndian
	copy(mark, syncMarkMagic)
	le.PutUint32(mark[offVersion:], Version)
	copy(mark[offMarkGroup:], group.UUID[:])
	le.PutUint64(mark[offMarkSynced:], uint64(synced))
	le.PutUint32(mark[offCRC:], crc32c.SumBlanked(mark, offCRC))
	b.writeLocked(mark, 0)
}

func (b *backup) writeSlot(slot []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.writeLocked(slot, BackupSlotOffset)
}

// writeLocked removes the file if it cannot be written, so that it does not fall further and
// further behind.
func (b *backup) writeLocked(p []byte, off int64) {
	if b.file == nil {
		f, err := b.fs.Open(b.name)
		if errors.Is(err, fs.ErrNotExist) {
			f, err = b.fs.Create(b.name)
		}
		if err != nil {
			_ = b.fs.Remove(b.name)
			return
		}
		b.file = f
	}

	if _, err := b.file.WriteAt(p, off); err != nil {
		b.file.Close()
		b.file, b.synced = nil, 0
		_ = b.fs.Remove(b.name)
	}
}

func (b *backup) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.file != nil {
		b.file.Close()
	}
}
