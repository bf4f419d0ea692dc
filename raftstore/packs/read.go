package packs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/replicate/pack"
)

// Get returns the whole pack, verified against its ID. The caller owns the bytes. Get fails with
// ErrNotFound or ErrDamaged. After ErrDamaged, Has returns false for the pack and Put replaces it.
func (s *Store) Get(id pack.ID) ([]byte, error) {
	b, e, err := s.stored(nil, id, false)
	if err != nil {
		return nil, err
	}
	return s.content(id, b, e)
}

// Read is a cheaper Get for the node's own use, and reads into buf if that is large enough. A pack
// that Put has verified since Open is checked against the checksum computed then, which detects the
// same damage at a tenth of the cost.
func (s *Store) Read(buf []byte, id pack.ID) ([]byte, error) {
	b, e, err := s.stored(buf, id, true)
	if err != nil {
		return nil, err
	}
	if !e.encrypted && e.sum != 0 && xxh3.Hash(b) == e.sum {
		return b, nil
	}
	return s.content(id, b, e)
}

// stored returns the pack's stored bytes without verifying them, in buf if that is large enough.
// last means that the pack is unlikely to be read again, so its file, if it has one, is evicted
// from the page cache.
func (s *Store) stored(buf []byte, id pack.ID, last bool) ([]byte, entry, error) {
	o, err := s.open(id)
	if err != nil {
		return nil, entry{}, err
	}
	defer o.release()

	b := slices.Grow(buf[:0], int(o.size))[:o.size]
	if _, err := io.ReadFull(io.NewSectionReader(o, 0, int64(o.size)), b); err != nil {
		return nil, o.entry, s.damaged(id, o.entry, err)
	}
	if f, own := o.ReaderAt.(vfs.File); own && last && !pack.IsBulk(b) { // the standby disks read a bulk pack next
		durable.Drop(f)
	}
	return b, o.entry, nil
}

// content decrypts the stored bytes if necessary and verifies them against id. An unavailable key
// does not count as damage.
func (s *Store) content(id pack.ID, b []byte, e entry) ([]byte, error) {
	var err error
	if e.encrypted {
		if b, err = s.opt.Keys.Open(b, encryptedWith(id)); errors.Is(err, keys.ErrKey) || errors.Is(err, keys.ErrVersion) {
			return nil, fmt.Errorf("pack %s: %w", id, err)
		}
	}

	if err == nil {
		_, err = pack.Open(b, id)
	}
	if err != nil {
		return nil, s.damaged(id, e, err)
	}
	return b, nil
}

// ReadFrame returns the frame at offset at of the pack, after verifying the frame's checksum. The
// caller owns the payload. The errors are those of Get. If the pack is not encrypted, only that
// frame is read, so damage elsewhere is not detected.
func (s *Store) ReadFrame(id pack.ID, at uint32) (pack.Frame, error) {
	o, err := s.open(id)
	if err != nil {
		return pack.Frame{}, err
	}
	defer o.release()

	if o.encrypted {
		b, err := s.Get(id)
		if err != nil {
			return pack.Frame{}, err
		}
		fr, err := pack.ReadFrame(bytes.NewReader(b), uint32(len(b)), at)
		if err != nil {
			return pack.Frame{}, s.damaged(id, o.entry, err)
		}
		return fr, nil
	}

	fr, err := pack.ReadFrame(o, o.size, at)
	if err != nil {
		return pack.Frame{}, s.damaged(id, o.entry, err)
	}
	return fr, nil
}

// MissingKey counts the packs that are encrypted with a key that the key ring lacks. If there are
// any, err wraps keys.ErrKey and names a group and key. Damaged packs are skipped: they are
// reported when they are read.
func (s *Store) MissingKey() (missing int, err error) {
	s.mu.Lock()
	var encrypted []pack.ID
	for id, e := range s.have {
		if e.encrypted && !e.damaged {
			encrypted = append(encrypted, id)
		}
	}
	s.mu.Unlock()

	head := make([]byte, keys.HeadBytes)
	for _, id := range encrypted {
		o, openErr := s.open(id)
		if openErr != nil {
			continue
		}
		if _, readErr := o.ReadAt(head, 0); readErr == nil {
			if lacks := s.opt.Keys.Has(head); lacks != nil {
				missing, err = missing+1, lacks
			}
		}
		o.release()
	}

	return missing, err
}

// opened is a pack being read.
type opened struct {
	io.ReaderAt
	entry
	release func()
}

func (s *Store) open(id pack.ID) (opened, error) {
	s.mu.Lock()
	e, ok := s.have[id]
	var seg *segment
	if ok && e.location.no != 0 {
		seg = s.landing.pin(e.location)
	}
	s.mu.Unlock()

	if !ok {
		return opened{}, fmt.Errorf("%w: %s", ErrNotFound, id)
	}

	if seg != nil {
		r := io.NewSectionReader(seg.f, int64(e.location.at)+recordHeadBytes, int64(e.size))
		return opened{r, e, func() { s.landing.unpin(seg) }}, nil
	}

	f, err := s.opt.FS.Open(s.file(id, e.encrypted))
	if errors.Is(err, fs.ErrNotExist) {
		return opened{}, s.lost(id, e)
	}
	if err != nil {
		return opened{}, fmt.Errorf("open pack %s: %w", id, err)
	}
	return opened{f, e, func() { _ = f.Close() }}, nil // read only
}

// lost returns the error for a pack without a file: ErrNotFound if the pack was just deleted,
// otherwise ErrDamaged.
func (s *Store) lost(id pack.ID, e entry) error {
	s.mu.Lock()
	_, ok := s.have[id]
	s.mu.Unlock()
	if !ok {
		return fmt.Errorf("%w: %s", ErrNotFound, id)
	}
	return s.damaged(id, e, errors.New("its file is gone"))
}

// damaged marks the pack as damaged if its entry is still e, so that a good copy can replace it.
func (s *Store) damaged(id pack.ID, e entry, cause error) error {
	s.mu.Lock()
	if s.have[id] == e {
		e.damaged = true
		s.have[id] = e
	}
	s.mu.Unlock()
	s.opt.Logger.Error("pack store: damaged pack", "pack", id, "err", cause)
	return fmt.Errorf("%w: %s: %w", ErrDamaged, id, cause)
}
