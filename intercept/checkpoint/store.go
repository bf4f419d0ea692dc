package checkpoint

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/weirstor/weir/intercept/durable"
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

	offVersion    = 8
	offCRC        = 12
	offGeneration = 16
	offLength     = 24
)

// Store is an open checkpoint file. It is not safe for concurrent use.
type Store struct {
	file vfs.File
	next uint64 // generation of the next write; its lowest bit is the slot
}

// Create creates the checkpoint file of a new group in dir, with s as its state. The file and its directory entry are
// durable on return. The presence of this file is what makes a directory a group.
func Create(fs vfs.FS, dir string, s *State) (*Store, error) {
	name := filepath.Join(dir, FileName)
	st := &Store{next: 1}
	f, err := durable.Put(fs, name, name+".new", func(f vfs.File) error {
		if err := f.Truncate(2 * SlotBytes); err != nil {
			return err
		}
		st.file = f
		return st.Write(s)
	})
	if err != nil {
		return nil, fmt.Errorf("checkpoint: %w", err)
	}
	st.file = f
	return st, nil
}

// Open opens the checkpoint file in dir and returns its newest state. It returns ErrCorrupt if neither slot is valid.
func Open(fs vfs.FS, dir string) (*Store, State, error) {
	f, err := fs.Open(filepath.Join(dir, FileName))
	if err != nil {
		return nil, State{}, fmt.Errorf("checkpoint: %w", err)
	}
	s, err := newest(f)
	if err != nil {
		f.Close()
		return nil, State{}, err
	}
	return &Store{file: f, next: s.Generation + 1}, s, nil
}

// newest returns the valid state with the highest generation. An I/O error on either slot is fatal: the unreadable slot
// may be the newer one, and the log may have moved on since the older one was written.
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
	b := make([]byte, HeaderBytes)
	if err := readFull(f, b, slot); err != nil {
		return State{}, err
	}
	if n := binary.LittleEndian.Uint64(b[offLength:]); n <= SlotBytes-HeaderBytes {
		b = append(b, make([]byte, n)...)
	}
	if err := readFull(f, b, slot); err != nil {
		return State{}, err
	}
	s, err := DecodeSlot(b)
	if err != nil {
		return State{}, fmt.Errorf("slot %d: %w", slot, err)
	}
	if int(s.Generation&1) != slot {
		return State{}, fmt.Errorf("%w: generation %d in slot %d", ErrCorrupt, s.Generation, slot)
	}
	return s, nil
}

// readFull fills b from the beginning of a slot. It returns ErrCorrupt if the file is too short.
func readFull(f vfs.Reader, b []byte, slot int) error {
	n, err := f.ReadAt(b, int64(slot)*SlotBytes)
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: slot %d: %d bytes of %d", ErrCorrupt, slot, n, len(b))
	}
	if err != nil {
		return fmt.Errorf("checkpoint: slot %d can not be read: %w", slot, err)
	}
	return nil
}

// DecodeSlot reads one slot.
func DecodeSlot(b []byte) (State, error) {
	if len(b) < HeaderBytes || string(b[:len(magic)]) != magic {
		return State{}, fmt.Errorf("%w: not a checkpoint", ErrCorrupt)
	}
	le := binary.LittleEndian
	if v := le.Uint32(b[offVersion:]); v > Version {
		return State{}, errkind.Version.Errorf("checkpoint written by a newer version of weir: format %d, this one knows %d", v, Version)
	}
	n := le.Uint64(b[offLength:])
	if n > uint64(len(b)-HeaderBytes) {
		return State{}, fmt.Errorf("%w: %d bytes claimed", ErrCorrupt, n)
	}
	b = b[:HeaderBytes+n]
	if want, got := le.Uint32(b[offCRC:]), slotCRC(b); want != got {
		return State{}, fmt.Errorf("%w: checksum %08x, want %08x", ErrCorrupt, got, want)
	}
	s, err := Decode(b[HeaderBytes:])
	if err == nil && s.Generation != le.Uint64(b[offGeneration:]) {
		err = fmt.Errorf("%w: generation %d, header says otherwise", ErrCorrupt, s.Generation)
	}
	return s, err
}

// slotCRC returns the checksum of a slot's header and content, with the checksum field treated as zero.
func slotCRC(b []byte) uint32 {
	return crc32c.SumBlanked(b, offCRC)
}

// Write stores s as the newest state and sets its Generation. The state is durable on return. After an error the file
// holds either s or the previous state. Write refuses a state that Open could not read back.
func (st *Store) Write(s *State) error {
	s.Generation = st.next
	content := s.Encode()
	if _, err := Decode(content); err != nil {
		return fmt.Errorf("checkpoint that could not be read again: %w", err)
	}
	if len(content) > SlotBytes-HeaderBytes {
		return fmt.Errorf("checkpoint of %d bytes, at most %d", len(content), SlotBytes-HeaderBytes)
	}
	b := make([]byte, HeaderBytes, HeaderBytes+len(content))
	b = append(b, content...)
	le := binary.LittleEndian
	copy(b, magic)
	le.PutUint32(b[offVersion:], Version)
	le.PutUint64(b[offGeneration:], s.Generation)
	le.PutUint64(b[offLength:], uint64(len(content)))
	le.PutUint32(b[offCRC:], slotCRC(b))
	if _, err := st.file.WriteAt(b, int64(s.Generation&1)*SlotBytes); err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	if err := st.file.Datasync(); err != nil {
		return fmt.Errorf("checkpoint: %w", err)
	}
	st.next++
	return nil
}

// Close closes the file.
func (st *Store) Close() error { return st.file.Close() }
