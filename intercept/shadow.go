package intercept

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// shadow preserves the state of the bases at one point after destaging has advanced past it. It holds the old content and leaf
// of every block that has changed since. Only the destager adds to it.
type shadow struct {
	id       uint32
	end      ident.Seq // end of the point
	name     string
	sealedAt time.Time
	table    *table // the volume table at the point

	mu    sync.Mutex
	files map[uint32]*base // by volume number; a nil entry means that the files are known not to exist
}

func shadowNames(dir string, shadow uint32, id ident.VolumeID) (raw, leaves string) {
	stem := filepath.Join(dir, fmt.Sprintf("%s%d-%s", shadowPrefix, shadow, id))
	return stem + rawSuffix, stem + leafSuffix
}

const shadowPrefix = "shadow-"

// openShadow returns the shadow that a checkpoint entry describes.
func openShadow(s *checkpoint.Shadow) *shadow {
	return &shadow{id: s.ID, end: s.End, name: s.Name, sealedAt: time.Unix(0, s.SealedAt),
		table: &table{next: s.NextNumber, volumes: s.Volumes}, files: make(map[uint32]*base)}
}

// file returns the shadow's files for one volume. If there are none, it creates them if create is true, and otherwise returns
// nil.
func (s *shadow) file(dir *groupDir, info *checkpoint.Volume, create bool) (*base, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b, looked := s.files[info.Number]
	if b != nil || looked && !create {
		return b, nil
	}
	raw, leaves := shadowNames(dir.path, s.id, info.ID)
	b, err := openFiles(dir.fs, raw, leaves, info.Number, info.ID)
	switch {
	case err == nil || errors.As(err, new(*DamageError)):
	case errors.Is(err, fs.ErrNotExist):
		b, err = nil, nil
	}
	if err == nil && b == nil && create {
		_, _ = dir.fs.Remove(raw), dir.fs.Remove(leaves)
		b, err = createFiles(dir.fs, dir.path, raw, leaves, info.Number, info.ID, info.Size, false)
	}
	if err != nil {
		return nil, fmt.Errorf("shadow %d: %w", s.id, err)
	}
	s.files[info.Number] = b
	return b, nil
}

// readRun reads blocks from b, a file of the shadow, starting at block first, and verifies them against entries.
func (s *shadow) readRun(b *base, p []byte, first int64, entries []leaf.Entry) error {
	if !slices.ContainsFunc(entries, mayHoldData) { // zeroes are not written to a shadow
		clear(p)
		return nil
	}
	off := first * leaf.BlockSize
	if err := readFull(b.file, p, off); err != nil {
		return readError(err, fmt.Sprint("shadow ", s.id), off, len(p))
	}
	for i, e := range entries {
		if at := i * leaf.BlockSize; !e.Matches(leaf.Of(p[at : at+leaf.BlockSize])) {
			return &target.MediumError{Off: off + int64(at), Len: leaf.BlockSize, Err: fmt.Errorf("%w (shadow %d of volume %s)", errLeaf, s.id, b.id)}
		}
	}
	return nil
}

// discard removes and closes the files of a shadow that nothing needs any more.
func (s *shadow) discard(dir *groupDir) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.table.volumes {
		raw, leaves := shadowNames(dir.path, s.id, s.table.volumes[i].ID)
		_, _ = dir.fs.Remove(raw), dir.fs.Remove(leaves) // leftover files are removed when the group is next opened
	}
	for _, b := range s.files {
		if b != nil {
			dir.free(b)
		}
	}
}

func (s *shadow) close() {
	for _, b := range s.files {
		if b != nil {
			b.close()
		}
	}
}
