package intercept

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/crc32c"
	"github.com/weirstor/weir/target/errkind"
)

// redo holds the future leaves of the blocks that a layer overwrites in part.
type redo struct {
	end    ident.Seq // end of the layer
	blocks []redoBlock
}

// redoBlock is the future leaf of one block.
type redoBlock struct {
	number uint32 // volume number
	block  int64
	leaf   leaf.Leaf // leaf.Bad if the block was already damaged
}

// Layout of the file: a header, then one entry for each block, little-endian.
const (
	redoName        = "redo"
	redoMagic       = "WEIRREDO"
	redoVersion     = 1
	redoHeaderBytes = 64
	redoEntryBytes  = 24

	offRedoVersion = 8
	offRedoCRC     = 12 // CRC-32C of everything, this field taken as 0
	offRedoEnd     = 16
	offRedoCount   = 24
)

// errRedo means that a redo file is incomplete. The file is written before the base, so there is
// nothing to redo.
var errRedo = errors.New("not a whole redo file")

func (r *redo) encode() []byte {
	b := make([]byte, redoHeaderBytes, redoHeaderBytes+len(r.blocks)*redoEntryBytes)
	le := binary.LittleEndian
	copy(b, redoMagic)
	le.PutUint32(b[offRedoVersion:], redoVersion)
	le.PutUint64(b[offRedoEnd:], uint64(r.end))
	le.PutUint64(b[offRedoCount:], uint64(len(r.blocks)))

	for _, x := range r.blocks {
		b = le.AppendUint64(b, uint64(x.number))
		b = le.AppendUint64(b, uint64(x.block))
		b = le.AppendUint64(b, uint64(x.leaf))
	}

	le.PutUint32(b[offRedoCRC:], redoCRC(b))
	return b
}

func redoCRC(b []byte) uint32 {
	return crc32c.SumBlanked(b, offRedoCRC)
}

// decodeRedo parses the output of encode. It ignores trailing bytes, which remain from longer
// earlier content.
func decodeRedo(b []byte) (*redo, error) {
	le := binary.LittleEndian
	if len(b) < redoHeaderBytes || string(b[:len(redoMagic)]) != redoMagic {
		return nil, errRedo
	}

	if v := le.Uint32(b[offRedoVersion:]); v > redoVersion {
		known := slices.Clone(b)
		le.PutUint32(known[offRedoVersion:], redoVersion)
		if _, err := decodeRedo(known); err == nil {
			return nil, fmt.Errorf("%w: its version field has changed to %d", errRedo, v)
		}
		return nil, errkind.Version.Errorf("written by a newer version of weir: redo format %d, this one knows %d", v, redoVersion)
	}

	n := le.Uint64(b[offRedoCount:])
	if n > uint64(len(b)-redoHeaderBytes)/redoEntryBytes {
		return nil, fmt.Errorf("%w: %d entries in %d bytes", errRedo, n, len(b))
	}

	b = b[:redoHeaderBytes+int(n)*redoEntryBytes]
	if want, got := le.Uint32(b[offRedoCRC:]), redoCRC(b); want != got {
		return nil, fmt.Errorf("%w: checksum %08x, want %08x", errRedo, got, want)
	}

	r := &redo{end: ident.Seq(le.Uint64(b[offRedoEnd:]))}
	for at := redoHeaderBytes; at < len(b); at += redoEntryBytes {
		r.blocks = append(r.blocks, redoBlock{
			number: uint32(le.Uint64(b[at:])),
			block:  int64(le.Uint64(b[at+8:])),
			leaf:   leaf.Leaf(le.Uint64(b[at+16:])),
		})
	}

	return r, nil
}

// redoFiles writes two files alternately, so that the previous content survives a crash during a
// write.
type redoFiles struct {
	dir   *groupDir
	files [2]vfs.File // nil until the file is created
	last  int         // index of the most recently written file
}

func (s *redoFiles) close() {
	for _, f := range s.files {
		if f != nil {
			f.Close()
		}
	}
}

func redoPath(dir string, slot int) string {
	return filepath.Join(dir, fmt.Sprintf("%s-%d", redoName, slot))
}

// store writes r over the older of the two files; durable on return.
func (s *redoFiles) store(r *redo) error {
	slot := 1 - s.last
	f := s.files[slot]
	if f == nil {
		var err error
		if f, err = s.dir.fs.Create(redoPath(s.dir.path, slot)); err == nil {
			s.files[slot] = f
			err = s.dir.fs.SyncDir(s.dir.path)
		}
		if err != nil {
			return fmt.Errorf("redo file: %w", err)
		}
	}

	if _, err := f.WriteAt(r.encode(), 0); err != nil {
		return fmt.Errorf("redo file: %w", err)
	}
	if err := f.Datasync(); err != nil {
		return &syncError{fmt.Errorf("redo file: %w", err)}
	}

	s.last = slot
	return nil
}

// load returns the newest complete redo record, or nil if there is none.
func (s *redoFiles) load() (*redo, error) {
	var newest *redo
	for slot := range s.files {
		name := redoPath(s.dir.path, slot)
		f, err := s.dir.fs.Open(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("redo file: %w", err)
		}

		s.files[slot] = f

		r, err := readRedo(f)
		switch {
		case errors.Is(err, errRedo):
		case unreadable(err): // a new file replaces it, because a part of a page with a bad sector cannot be written
			s.files[slot] = nil
			if err := errors.Join(f.Close(), s.dir.fs.Remove(name)); err != nil {
				return nil, fmt.Errorf("redo file: %w", err)
			}
			s.dir.damage.repaired(name, "it was removed; blocks that a crash has left partly written are treated as damaged")
		case err != nil:
			return nil, fmt.Errorf("%s: %w", name, err)
		case newest == nil || r.end > newest.end:
			newest, s.last = r, slot
		}
	}

	return newest, nil
}

func readRedo(f vfs.File) (*redo, error) {
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, size)
	if err := retryRead(func() error { return readFull(f, b, 0) }); err != nil {
		return nil, err
	}
	return decodeRedo(b)
}
