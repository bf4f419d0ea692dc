package protectservice

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/replicate/blockdiff"
)

// hashes implements protect.Target.RoundHashes.
func (m *machine) hashes(ctx context.Context, at api.RoundDiskName, off, n int64) ([]uint64, error) {
	r, err := m.find(at.Round)
	if err != nil {
		return nil, err
	}

	if !at.Keyed {
		return nil, fmt.Errorf("%w: hashes must be requested with keyed=true", api.ErrInvalid)
	}
	return m.hashesIn(ctx, r.hashKey.Scheme(), at, off, n)
}

// localHashes implements protect.LocalTarget.LocalHashes.
func (m *machine) localHashes(ctx context.Context, at api.RoundDiskName, off, n int64) (protect.Hashes, error) {
	r, err := m.find(at.Round)
	if err != nil {
		return protect.Hashes{}, err
	}

	v, out := r.volumes[at.Disk], protect.Hashes{Scheme: r.hashKey.Scheme(), Off: off}
	if v == nil || m.path.LocalCopy() != intercept.HashesOnly {
		out.List, err = m.hashesIn(ctx, out.Scheme, at, off, n)
		return out, err
	}

	// An earlier round's commit may convert a piece at any time.
	for current := false; !current; current = out.Scheme == v.Scheme() {
		out.Scheme = v.Scheme()
		if out.Scheme != r.schemes[at.Disk] {
			r.refreshed.Do(func() { m.restoreLeaves(ctx) })
		}
		if out.List, err = m.hashesIn(ctx, out.Scheme, at, off, n); err != nil {
			return out, err
		}
	}

	unkeyed := (off+n)/leaf.BlockSize >= out.Scheme.Boundary && !m.path.LeafKey().IsZero()
	hasData := slices.ContainsFunc(out.List, func(hash uint64) bool { return hash != 0 })
	if unkeyed && hasData && r.verifies(v) {
		return m.keyedByProvider(ctx, v, out, n)
	}
	return out, nil
}

// verifies reports whether a request waits for r to compare v with the machine.
func (r *round) verifies(v *intercept.Volume) bool {
	return slices.ContainsFunc(r.serves, func(q *request) bool { return slices.Contains(q.check, v) })
}

// keyedByProvider replaces own, the hashes of n bytes of an unconverted volume without content, with
// keyed ones. It returns own if the range has a block whose content neither side can hash.
func (m *machine) keyedByProvider(ctx context.Context, v *intercept.Volume, own protect.Hashes, n int64) (protect.Hashes, error) {
	out := protect.Hashes{Scheme: m.path.LeafKey().Scheme(), Off: own.Off}
	first, count := own.Off/leaf.BlockSize, blockdiff.Blocks(n)

	stored, err := blockdiff.Stored(own.Scheme, v.Leaves)(ctx, first, count)
	if err != nil {
		return own, err
	}
	keyed, err := blockdiff.Stored(out.Scheme, v.Leaves)(ctx, first, count)
	if err != nil {
		return own, err
	}

	committed, err := m.sys.CommittedVolume(ctx, v)
	if errors.Is(err, errNeverSealed) {
		return own, nil
	} else if err != nil {
		return own, err
	}

	storedThere, err := committed.LeavesIn(own.Scheme)(ctx, first, count)
	if err != nil {
		return own, err
	}
	keyedThere, err := committed.LeavesIn(out.Scheme)(ctx, first, count)
	if err != nil {
		return own, err
	}

	for i, l := range keyed {
		if l != leaf.Bad {
			continue
		}
		if stored[i] != storedThere[i] {
			return own, nil
		}
		keyed[i] = keyedThere[i]
	}

	for leaves := range slices.Chunk(keyed, protect.LeavesPerChunk) {
		out.List = append(out.List, protect.HashOfLeaves(leaves))
	}
	return out, nil
}

// hashesIn returns the chunk hashes of a range of a disk's volume.
func (m *machine) hashesIn(ctx context.Context, scheme leaf.Scheme, at api.RoundDiskName, off, n int64) ([]uint64, error) {
	if off%protect.ChunkBytes != 0 || n > api.RoundHashesMax {
		return nil, fmt.Errorf("%w: hashes must begin at a multiple of %d, and cover at most %d bytes", api.ErrInvalid, protect.ChunkBytes, api.RoundHashesMax)
	}
	if err := m.checkUndamaged(at.Disk); err != nil && !at.Check && !m.damageAllowed.Load() {
		return nil, err
	}

	// What a comparison writes is not in the source's list of changes.
	err := m.use(at, off, n, func(*round, *intercept.Volume) error {
		if d, _ := m.stored.Load().disk(at.Disk); d.Since == "" || at.Check {
			return nil
		}
		return m.change(func(r *record) { r.forget(at.Disk, "the comparison of disk "+at.Disk+" was interrupted") })
	})
	if err != nil {
		return nil, err
	}

	out := make([]uint64, (n+protect.ChunkBytes-1)/protect.ChunkBytes)
	buf := readBuffers.Get().(*[readStep]byte)
	defer readBuffers.Put(buf)

	for next, end := off, off+n; next < end && err == nil; {
		err = ctx.Err()
		if err == nil {
			err = m.use(at, off, n, func(r *round, v *intercept.Volume) error {
				if next = v.DataFrom(next, end); next == end {
					return nil
				}

				next -= next % protect.ChunkBytes
				for chunk := range slices.Chunk(buf[:min(readStep, end-next)], protect.ChunkBytes) {
					hash, damaged := m.chunkHash(scheme, v, chunk, next)
					if at.Check && damaged {
						m.mu.Lock()
						r.damaged[chunkName{at.Disk, next}] = true
						m.mu.Unlock()
					}
					out[(next-off)/protect.ChunkBytes] = hash
					next += int64(len(chunk))
				}

				return nil
			})
		}
	}

	return out, err
}

// chunkHash returns the hash of the chunk at off, which has the length of buf. It reads whatever
// the gateway should keep, and returns a random hash if that fails, so that a comparison replaces
// the chunk.
func (m *machine) chunkHash(scheme leaf.Scheme, v *intercept.Volume, buf []byte, off int64) (hash uint64, damaged bool) {
	switch m.path.LocalCopy() {
	case intercept.HashesOnly:
		leaves := make([]leaf.Leaf, blockdiff.Blocks(int64(len(buf))))
		if v.Leaves(scheme, leaves, off/leaf.BlockSize) == nil && !slices.Contains(leaves, leaf.Bad) {
			return protect.HashOfLeaves(leaves), false
		}
	case intercept.Refilling:
		if v.ReadKept(buf, off) == nil {
			return protect.ChunkHash(scheme, off, buf), false
		}
	default:
		if v.Inspect(buf, off) == nil {
			return protect.ChunkHash(scheme, off, buf), poison.Check(v.ID(), buf, off) != nil
		}
	}

	return protect.ChunkHash(scheme, off, []byte(rand.Text())), true
}
