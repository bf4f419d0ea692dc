package replicate

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// similarVolume offers itself for every volume.
type similarVolume blocksync.Local

func (v similarVolume) Find(intercept.OriginVolume) (blocksync.Local, bool) {
	return blocksync.Local(v), true
}

func similarImage(size int, read func(p []byte, off int64) error) similarVolume {
	return similarVolume{
		Size:     int64(size),
		Leaves:   blockdiff.Hashed(leaf.Scheme{}, read, int64(size), make([]byte, readBytesMax)),
		DataFrom: func(off, _ int64) int64 { return off },
	}
}

// adopt fetches the leaves of the head into a new directory, which checks them against the state
// hash.
func (r *vmRig) adopt(similar Similar) {
	s := NewIncrementalRestore(RestoreOptions{
		Group:      r.group.ID(),
		Content:    r.store,
		Dir:        r.t.TempDir(),
		HashesOnly: true,
		Similar:    similar,
	})
	defer s.Close()
	head, err := r.store.Head(r.t.Context(), r.group.ID())
	r.must(errors.Join(err, s.Advance(r.t.Context(), head)))
}

// The leaves of the two disks take 8 and 64 KiB.
//
//weir:extra
func TestHashesFollowTheDifferences(t *testing.T) {
	for _, size := range []int{4<<20 + 512, 32<<20 + 512} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			r := newVMRigOf(t, size)

			step := func(name string, limit int64, do func()) {
				r.overwrite(size/3, 3*leaf.BlockSize, 16)
				r.store.hashBytes.Store(0)
				do()
				n := r.store.hashBytes.Load()
				testenv.Progress(t, "%s: %d bytes", name, n)
				if n == 0 || n > limit {
					t.Errorf("%s: want at most %d bytes", name, limit)
				}
			}

			step("a staged round", 512, func() {
				r.stage(int64(size))
				r.settle()
			})

			step("a staged round with a restart", 1536, func() {
				r.stage(int64(size))
				r.must(r.halt())
				r.start()
				r.settle()
			})

			step("an adoption with similar hashes", 1536, func() { r.adopt(similarImage(size, flat(r.disk).ReadAt)) })
			step("a rebase", 1536, func() {
				r.send(int64(size))
				r.must(CreateRebased(t.Context(), r.group, r.head(), r.store, t.TempDir(), intercept.Options{}))
			})

			r.settle()
			r.store.mu.Lock()
			r.store.fault = nil // other gateways write from here on
			r.store.mu.Unlock()

			other := r.restored("other")
			r.fenced(rpc.ErrStaleTerm)
			other.start()
			r.must(other.group.Volumes()[0].WriteAt(r.disk[:5120], 1<<20, false))
			other.commit()

			step("a failback with the hashes of the deleted copy", 2048, func() {
				old, err := intercept.OpenOldLeaves(vfs.OS{}, r.dir, r.id)
				r.must(err)
				defer old.Close()
				_ = r.group.Close() // it is fenced
				defer func() { r.group = nil }()
				r.must(errors.Join(os.RemoveAll(r.dir), old.Load()))
				r.adopt(similarVolume{Size: int64(size), Leaves: blockdiff.Stored(leaf.Scheme{}, old.Leaves), DataFrom: old.DataFrom})
			})

			third := other.restored("third")
			other.fenced(rpc.ErrStaleTerm)
			third.start()
			r.must(third.group.Volumes()[0].WriteAt(r.disk[:5120], 2<<20, false))
			third.commit()

			step("an overwrite", 1536, func() {
				other.reopen()
				other.act = Overwrite
				other.start()
				r.must(other.group.Volumes()[0].WriteAt(r.disk[:512], 2<<20, false))
				other.commit()
				other.same(other.group.Volumes()[0])
			})
		})
	}
}

func TestStagedRoundWithAnUnlistedChange(t *testing.T) {
	r := newVMRig(t)
	r.overwrite(0, 100_000, 16)
	r.stage(vmDiskBytes)
	r.change(func() { clear(r.disk[1<<20:][:65536]) })
	r.must(r.group.Volumes()[0].WriteZeroes(1<<20, 65536, 0))
	r.settle()
}

//weir:extra
func TestAdoptionWithMisleadingHashes(t *testing.T) {
	r := newVMRig(t)
	hollow := similarImage(vmDiskBytes, flat(make([]byte, vmDiskBytes)).ReadAt)
	hollow.DataFrom = func(_, end int64) int64 { return end }
	r.adopt(hollow)
	r.adopt(similarImage(1<<20, flat(r.disk[512:]).ReadAt))
	r.adopt(similarImage(2*vmDiskBytes, flat(slices.Repeat(r.disk, 2)).ReadAt))
	r.adopt(similarImage(vmDiskBytes, func([]byte, int64) error { return os.ErrPermission }))
}
