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

// openOverlay recovers an overlay whose data file is already open. It determines which uncommitted
// blocks reached the data file, and writes a new map of all present blocks.
func (f files) openOverlay(v *Volume, base Base, data vfs.File) (*overlay, error) {
	name, want := f.maps(v), f.header(v)
	h, r, err := f.readMapOrBackup(v)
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
	if err := restoreSize(data, h.size, h.generation > 0 && r.dirty.count() == 0); err != nil {
		return nil, fmt.Errorf("%s: %w", f.content(v), err)
	}

	k := recovery{data: data, size: h.size, r: r}
	if err := k.run(); err != nil {
		return nil, err
	}

	o, err := f.startOverlay(v, *h, base, data, r.state())
	if err != nil {
		return nil, err
	}

	for read, more := int64(0), true; more && read < recomputeAtOpen; {
		var n int64
		if n, more, err = o.recompute(); err != nil {
			break // the maintenance loop tries again, and reports the error
		}
		read += max(n, BlockBytes)
	}

	return o, nil
}

// recomputeAtOpen limits the bytes that a start reads to compute stale checksums. The rest follows
// in the background.
const recomputeAtOpen = 256 << 20

// restoreSize extends a truncated data file, so that only its missing blocks are lost. That needs
// checksums which are all valid, because only they tell a lost block from a zero block.
func restoreSize(data vfs.File, want int64, checksummed bool) error {
	size, err := data.Size()
	switch {
	case err != nil || size >= want:
		return err
	case !checksummed:
		return fmt.Errorf("%w: the file has %d bytes, want %d", ErrDamaged, size, want)
	}
	return data.Truncate(want)
}

// startOverlay opens the checksum file, and writes a new map of the present blocks. The checksums
// of the dirty regions count as stale, and so do all others if the checksum file is not valid.
func (f files) startOverlay(v *Volume, h header, base Base, data vfs.File, state mapState) (*overlay, error) {
	sums, valid, err := openSums(f.fs, f.sums(v), &h)
	if err != nil {
		return nil, err
	}

	if !valid {
		state.present.each(func(first, count uint64) {
			state.dirty.add(first/regionBlocks, regionCount(first+count)-first/regionBlocks)
		})
		if h.generation > 0 {
			f.log.Warn("the checksums of a clone are missing or damaged; computing them from its data", "file", f.sums(v))
		}
	}

	m, err := createMap(f.fs, f.maps(v), h, state)
	if err != nil {
		return nil, errors.Join(err, sums.f.Close())
	}
	if err := sums.update(func(h *sumsHeader) { h.generation = m.generation() }); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", f.sums(v), err), m.close(), sums.f.Close())
	}
	return newOverlay(base, h.size, data, m, newIntegrity(sums, state), f.openLostList(v), state.present), nil
}

// recovery finds the uncommitted blocks that reached the data file, and adds them to the committed
// set.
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
