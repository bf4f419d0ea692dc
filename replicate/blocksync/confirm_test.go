package blocksync_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/leaf/leaftest"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/blocksync/pointtest"
	"github.com/weirstor/weir/target/ranges"
)

// collidingVersions returns two versions of a disk that differ in three blocks. The first and the
// last of these have equal unkeyed leaves.
func collidingVersions(t *testing.T) [2]memory {
	a, b := leaftest.Colliding(t)
	same, tail := random(1, 300*leaf.BlockSize), random(2, 512)
	return [2]memory{
		slices.Concat(a, random(3, leaf.BlockSize), same, b, tail),
		slices.Concat(b, random(4, leaf.BlockSize), same, a, tail),
	}
}

// A disk goes from either of two points to the other, at every stage of a conversion, with and
// without the list of changes. The disk is also the local content.
func TestCollidingBlocksAreWritten(t *testing.T) {
	key, versions := leaf.NewKey(), collidingVersions(t)
	stages := []leaf.Scheme{{}, key.Below(100), key.Scheme()}

	for i, older := range stages {
		for _, newer := range stages[i:] {
			for variant := range 4 {
				wanted, listed := variant%2, variant >= 2
				t.Run(fmt.Sprint(older.Boundary, "-", newer.Boundary, "-", variant), func(t *testing.T) {
					p, disk := &pointtest.Provider{Scheme: older}, slices.Clone(versions[1-wanted])
					source, point := commit(p, versions[0], disk)
					p.Scheme = newer
					present, presentPoint := commit(p, versions[1], disk)
					if wanted == 1 {
						source, present, presentPoint = present, source, point
					}

					var d *blocksync.Difference
					if listed {
						d = must(source.CompareSince(t.Context(), disk, presentPoint, present.State(), present.Scheme()))
					} else {
						d = must(source.Compare(t.Context(), disk, quiet))
					}

					must(source.Apply(t.Context(), disk, d, quiet))
					if !bytes.Equal(disk, versions[wanted]) || d.Bytes() != 3*leaf.BlockSize {
						t.Errorf("the disk is not that of the point after %d bytes", d.Bytes())
					}
					if hashed := p.Hashed.Load(); source.Scheme().Keyed() && hashed > 0 {
						t.Errorf("the node has hashed %d blocks of a converted point", hashed)
					}
				})
			}
		}
	}
}

// The disk has the only copy of a block that the provider has lost. That hides no collision beside it.
func TestLostBlockCannotBeConfirmed(t *testing.T) {
	versions := collidingVersions(t)
	p, disk := &pointtest.Provider{Damaged: ranges.Set{{Off: 2 * leaf.BlockSize, Len: leaf.BlockSize}}}, versions[1]
	s, _ := commit(p, versions[0], nil)
	if err := s.Sync(t.Context(), disk.destination(new(int64)), nil); err != nil || !bytes.Equal(disk, versions[0]) {
		t.Errorf("the disk is not that of the point: %v", err)
	}
}
