package clone

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/crc32c"
)

// openOverlay recovers an overlay whose data file is already open. It determines which uncommitted blocks reached the
// data file, and writes a new map of all present blocks.
func openOverlay(fsys vfs.FS, name string, want header, base Base, data vfs.File) (*overlay, error) {
	h, r, err := readMap(fsys, name)
	if err != nil {
		return nil, err
	}
	if h.clone != want.clone || h.volume != want.volume || h.size != want.size {
		return nil, fmt.Errorf("%w: %s is the map of volume %s of clone %s with %d bytes, want %s of %s with %d", ErrDamaged,
			name, h.volume, h.clone, h.size, want.volume, want.clone, want.size)
	}
	if err := durable.RereadFile(data); err != nil {
		return nil, fmt.Errorf("content of a clone: %w", err)
	}
	k := recovery{data: data, size: h.size, r: r}
	if err := k.run(); err != nil {
		return nil, err
	}
	m, err := createMap(fsys, name, *h, r.committed)
	if err != nil {
		return nil, err
	}
	return newOverlay(base, h.size, data, m, r.committed), nil
}

// recovery finds the uncommitted blocks that reached the data file, and adds them to the committed set.
type recovery struct {
	data vfs.File
	size int64
	r    *replayed
	buf  [BlockBytes]byte
}

func (k *recovery) run() error {
	found := new(blockSet)
	for b, sums := range k.r.sums {
		p, err := k.block(b)
		if err != nil {
			return err
		}
		if slices.Contains(sums, crc32c.Sum(p)) {
			found.add(b, 1)
		}
	}
	for _, z := range k.r.zeroes {
		if err := k.zeroRun(z, found); err != nil {
			return err
		}
	}
	found.each(k.r.committed.add)
	return nil
}

// block reads a block of the data file.
func (k *recovery) block(b uint64) ([]byte, error) {
	off := int64(b) * BlockBytes
	p := k.buf[:min(BlockBytes, k.size-off)]
	if n, err := k.data.ReadAt(p, off); err != nil && !(errors.Is(err, io.EOF) && n == len(p)) {
		return nil, fmt.Errorf("content of a clone at %d: %w", off, err)
	}
	return p, nil
}

// zeroRun adds to found those blocks of z that are zero in the data file.
func (k *recovery) zeroRun(z leaf.Run, found *blockSet) error {
	for b := z.First; b < z.First+z.Count; {
		next, err := k.data.NextData(int64(b) * BlockBytes)
		switch {
		case errors.Is(err, io.EOF):
			found.add(b, z.First+z.Count-b)
			return nil
		case err != nil:
			return fmt.Errorf("content of a clone: %w", err)
		}
		if data := min(uint64(next)/BlockBytes, z.First+z.Count); data > b {
			found.add(b, data-b)
			b = data
			continue
		}
		p, err := k.block(b)
		if err != nil {
			return err
		}
		if leaf.IsZero(p) {
			found.add(b, 1)
		}
		b++
	}
	return nil
}
