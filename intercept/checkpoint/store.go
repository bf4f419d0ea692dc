package checkpoint

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/crc32c"
	"github.com/weirstor/weir/target/errkind"
)

// Layout of the file: two slots of SlotBytes, each a header of HeaderBytes and an encoded State.
const (
	FileName    = "checkpoint"
	SlotBytes   = 1 << 20
	HeaderBytes = 64
	magic       = "WEIRCKPT"

	offVersion     = 8
	offCRC         = 12
	offGeneration  = 16
	offLength      = 24
	offInRounds    = 32
	offLocalCopy   = 33
	offOverwritten = 34
)

// Store is an open checkpoint file and its backup. Only NoteSynced is safe for concurrent use.
type Store struct {
	file       vfs.File
	next       uint64 // generation of the next write; its lowest bit is the slot
	reserved   int64  // bytes at the start of each slot that are known to be allocated
	group      ident.GroupID
	backup     *backup
	fromBackup bool
}

// Create creates the checkpoint file of a new group in dir, with s as its state. The file and its
// directory entry are durable on return. The presence of this file is what makes a directory a
// group.
func Create(fs vfs.FS, dir string, s *State) (*Store, error) {
	name := filepath.Join(dir, FileName)
	st := &Store{next: 1, group: s.Group, backup: &backup{fs: fs, name: filepath.Join(dir, BackupName)}}
	err := fs.Remove(st.backup.name) // left by an earlier attempt
	if err == nil {
		err = fs.SyncDir(dir)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("checkpoint: %w", err)
	}

	slot, err := st.createFile(fs, name, s)
	if err != nil {
		return nil, err
	}

	st.backup.writeSlot(slot)
	return st, nil
}

// createFile durably creates or replaces the checkpoint file with s as its only state, and returns
// the bytes of that slot.
func (st *Store) createFile(fs vfs.FS, name string, s *State) (slot []byte, err error) {
	f, err := durable.Put(fs, name, name+".new", func(f vfs.File) (err error) {
		if err := f.Truncate(2 * SlotBytes); err != nil {
			return err
		}
		st.file = f
		slot, err = st.writeSlot(s)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("checkpoint: %w", err)
	}

	st.file = f
	return slot, nil
}

// OpenOrRestore is like Open, but first replaces a checkpoint file that is missing or has a bad
// sector with the state in the backup, if that is valid and not known to be out of date.
func OpenOrRestore(fs vfs.FS, dir string) (*Store, State, error) {
	st, s, cause := Open(fs, dir)
	if !errors.Is(cause, os.ErrNotExist) && !errors.Is(cause, syscall.EIO) {
		return st, s, cause
	}

	name := filepath.Join(dir, FileName)
	st = &Store{backup: &backup{fs: fs, name: filepath.Join(dir, BackupName)}, fromBackup: true}
	saved, group, synced := st.backup.read()
	if saved == nil || hasLaterSlot(fs, name, saved) {
		return nil, State{}, cause
	}
	if group == saved.Group {
		saved.Start.Synced = max(saved.Start.Synced, synced)
	}

	st.next, st.group = saved.Generation, saved.Group
	if _, err := st.createFile(fs, name, saved); err != nil {
		return nil, State{}, err
	}
	return st, *saved, nil
}

// hasLaterSlot reports whether a readable slot of the file name shows that s is not the newest
// state.
func hasLaterSlot(fs vfs.FS, name string, s *State) bool {
	f, err := fs.Open(name)
	if err != nil {
		return false
	}
	defer f.Close()
	for slot := range 2 {
		if other, err := readSlot(f, slot); err == nil && (other.Group != s.Group || other.Generation > s.Generation) {
			return true
		}
	}
	return false
}

// Open opens the checkpoint file in dir and returns its newest state, in which Start.Synced
// includes the last call of NoteSynced. If the file has lost that state, Open takes it from the
// backup, and the next Write repairs the file. It returns ErrCorrupt if there is no valid state.
func Open(fs vfs.FS, dir string) (*Store, State, error) {
	f, err := fs.Open(filepath.Join(dir, FileName))
	if err != nil {
		return nil, State{}, fmt.Errorf("checkpoint: %w", err)
	}

	st := &Store{file: f, backup: &backup{fs: fs, name: filepath.Join(dir, BackupName)}}
	s, err := newest(f)
	saved, group, synced := st.backup.read()
	if saved != nil && (errors.Is(err, ErrCorrupt) || err == nil && saved.Group == s.Group && saved.Generation > s.Generation) {
		s, err, st.fromBackup = *saved, nil, true
	}

	if err != nil {
		f.Close()
		return nil, State{}, err
	}

	if group == s.Group {
		s.Start.Synced = max(s.Start.Synced, synced)
	}

	st.next, st.group = s.Generation+1, s.Group
	return st, s, nil
}

// FromBackup reports whether Open found the file damaged or out of date, and used the backup.
func (st *Store) FromBackup() bool { return st.fromBackup }

// NoteSynced records that the log is on stable storage up to synced, so that a log that has lost
// its end is detected. The record survives a crash of the process at once, and a power loss once
// the kernel has written it back.
func (st *Store) NoteSynced(synced ident.Seq) { st.backup.writeSyncMark(st.group, synced) }

// newest returns the valid state with the highest generation. An I/O error on either slot is fatal:
// the unreadable slot may be the newer one, and the log may have moved on since the older one was
// written.
func newest(f vfs.Reader) (State, error) {
	var best State
	var found bool
	var bad [2]error
	for slot := range bad {
		s, err := readSlot(f, slot)
		if err != nil && !errors.Is(err, ErrCorrupt) {
			return State{}, err
		}
		if bad[slot] = err; err == nil && (!found || s.Generation > best.Generation) {
			best, found = s, true
		}
	}

	if !found {
		return State{}, fmt.Errorf("neither slot is valid: %w; %w", bad[0], bad[1])
	}
	return best, nil
}

func readSlot(f vfs.Reader, slot int) (State, error) {
	s, err := readSlotAt(f, int64(slot)*SlotBytes)
	if err != nil {
		return State{}, fmt.Errorf("slot %d: %w", slot, err)
	}
	if int(s.Generation&1) != slot {
		return State{}, fmt.Errorf("%w: generation %d in slot %d", ErrCorrupt, s.Generation, slot)
	}
	return s, nil
}

// readSlotAt reads and decodes the slot at file offset off.
func readSlotAt(f vfs.Reader, off int64) (State, error) {
	b := make([]byte, HeaderBytes)
	if err := readFull(f, b, off); err != nil {
		return State{}, err
	}
	if n := binary.LittleEndian.Uint64(b[offLength:]); n <= SlotBytes-HeaderBytes {
		b = append(b, make([]byte, n)...)
	}
	if err := readFull(f, b, off); err != nil {
		return State{}, err
	}
	return DecodeSlot(b)
}

// readFull fills b from f at off. It returns ErrCorrupt if the file is too short.
func readFull(f vfs.Reader, b []byte, off int64) error {
	n, err := f.ReadAt(b, off)
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: %d bytes of %d", ErrCorrupt, n, len(b))
	}
	if err != nil {
		return fmt.Errorf("checkpoint cannot be read: %w", err)
	}
	return nil
}

// DecodeSlot reads one slot.
func DecodeSlot(b []byte) (State, error) {
	if len(b) < HeaderBytes || string(b[:len(magic)]) != magic {
		return State{}, fmt.Errorf("%w: not a checkpoint", ErrCorrupt)
	}

	le := binary.LittleEndian
	n := le.Uint64(b[offLength:])
	if n > uint64(len(b)-HeaderBytes) {
		return State{}, fmt.Errorf("%w: %d bytes claimed", ErrCorrupt, n)
	}

	b = b[:HeaderBytes+n]
	if want, got := le.Uint32(b[offCRC:]), slotCRC(b); want != got {
		return State{}, fmt.Errorf("%w: checksum %08x, want %08x", ErrCorrupt, got, want)
	}

	version := le.Uint32(b[offVersion:])
	if version > VersionKeyed {
		return State{}, errkind.Version.Errorf("checkpoint written by a newer version of weir: format %d, this one knows %d", version, VersionKeyed)
	}

	s, err := decode(b[HeaderBytes:], version)
	s.InRounds, s.LocalCopy = b[offInRounds] != 0, LocalCopy(b[offLocalCopy])
	s.Overwritten = version == VersionOverwritten || (version == VersionKeyed && b[offOverwritten] != 0)

	if err == nil && s.Generation != le.Uint64(b[offGeneration:]) {
		err = fmt.Errorf("%w: generation %d, header says otherwise", ErrCorrupt, s.Generation)
	}
	return s, err
}

// slotCRC returns the checksum of a slot's header and content, with the checksum field treated as
// zero.
func slotCRC(b []byte) uint32 {
	return crc32c.SumBlanked(b, offCRC)
}

// Write stores s as the newest state and sets its Generation. The state is durable on return. After
// an error the file holds either s or the previous state. Write refuses a state that Open could not
// read back.
func (st *Store) Write(s *State) error {
	slot, err := st.writeSlot(s)
	if err == nil {
		st.backup.writeSlot(slot)
	}
	return err
}

// writeSlot durably writes s to the checkpoint file, and returns the bytes of its slot.
func (st *Store) writeSlot(s *State) ([]byte, error) {
	s.Generation, s.Unlisted = st.next, false
	content := s.Encode()
	if _, err := Decode(content); err != nil {
		return nil, fmt.Errorf("checkpoint that could not be read again: %w", err)
	}
	if len(content) > SlotBytes-HeaderBytes {
		return nil, fmt.Errorf("checkpoint of %d bytes, at most %d", len(content), SlotBytes-HeaderBytes)
	}

	b := make([]byte, HeaderBytes, HeaderBytes+len(content))
	b = append(b, content...)
	le := binary.LittleEndian
	copy(b, magic)
	le.PutUint32(b[offVersion:], Version)
	le.PutUint64(b[offGeneration:], s.Generation)
	le.PutUint64(b[offLength:], uint64(len(content)))

	if s.InRounds {
		b[offInRounds] = 1
	}

	if s.LocalCopy != FullCopy {
		le.PutUint32(b[offVersion:], VersionWithoutCopy)
		b[offLocalCopy] = byte(s.LocalCopy)
	}

	if s.Overwritten {
		le.PutUint32(b[offVersion:], VersionOverwritten)
	}
	if s.Hashings.keyed() {
		le.PutUint32(b[offVersion:], VersionKeyed)
		if s.Overwritten {
			b[offOverwritten] = 1
		}
	}

	le.PutUint32(b[offCRC:], slotCRC(b))
	st.reserve(len(b))
	if _, err := st.file.WriteAt(b, int64(s.Generation&1)*SlotBytes); err != nil {
		return nil, fmt.Errorf("checkpoint: %w", err)
	}
	if err := st.file.Datasync(); err != nil {
		return nil, fmt.Errorf("checkpoint: %w", err)
	}

	st.next++
	return b, nil
}

// reserve allocates both slots for a state of twice n bytes. The file is sparse, and a checkpoint
// that cannot be written on a full disk fails its group. An error is ignored, because the write
// itself may still succeed.
func (st *Store) reserve(n int) {
	const page = 4096
	want := min((2*int64(n)+page-1)/page*page, SlotBytes)
	if want > st.reserved && st.file.Allocate(0, want) == nil && st.file.Allocate(SlotBytes, want) == nil {
		st.reserved = want
	}
}

// Close closes the files.
func (st *Store) Close() error {
	st.backup.close()
	return st.file.Close()
}
