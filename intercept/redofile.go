package intercept

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/crc32c"
	"github.com/weirstor/weir/target/errkind"
)

// redo is what is going to become of the blocks that are overwritten in part.
type redo struct {
	end    ident.Seq // of the layer
	blocks []redoBlock
}

// redoBlock is one of them.
type redoBlock struct {
	number uint32 // of the volume
	block  int64
	leaf   leaf.Leaf // leaf.Bad: it was damaged before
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

// errRedo: the file is not whole. It is written before the base is, so nothing has to be done again.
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

// decodeRedo reads what encode wrote; bytes after it are left from longer ones.
func decodeRedo(b []byte) (*redo, error) {
	le := binary.LittleEndian
	if len(b) < redoHeaderBytes || string(b[:len(redoMagic)]) != redoMagic {
		return nil, errRedo
	}
	if v := le.Uint32(b[offRedoVersion:]); v > redoVersion {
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
		r.blocks = append(r.blocks, redoBlock{number: uint32(le.Uint64(b[at:])), block: int64(le.Uint64(b[at+8:])),
			leaf: leaf.Leaf(le.Uint64(b[at+16:]))})
	}
	return r, nil
}

// redoFiles are the two files that take turns, so that what was true before survives a crash while one is written.
type redoFiles struct {
	dir   *groupDir
	files [2]vfs.File // nil: not made yet
	last  int         // the one that was written last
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

// load returns what the last process was about; nil if nothing is left of that.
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
	if err := readFull(f, b, 0); err != nil {
		return nil, err
	}
	return decodeRedo(b)
}
