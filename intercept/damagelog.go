package intercept

import (
	"log/slog"
	"path/filepath"
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// Repair describes damage that a group has found and dealt with.
type Repair struct {
	Path    string // the damaged file
	Outcome string // what was done, as a clause
}

func (r Repair) String() string { return r.Path + " was damaged; " + r.Outcome }

// damageLog remembers which blocks could not be read, and what was repaired. It is kept only in
// memory, because every read detects damage again. It calls no other component.
type damageLog struct {
	logger *slog.Logger

	mu         sync.Mutex
	unreadable map[uint32]*roaring64.Bitmap // block numbers, by volume number; some may have been overwritten since
	repairs    []Repair                     // not taken yet; without duplicates
}

func newDamageLog(logger *slog.Logger) *damageLog {
	return &damageLog{logger: logger, unreadable: make(map[uint32]*roaring64.Bitmap)}
}

// repairsMax limits the repairs that wait to be taken.
const repairsMax = 256

// repaired records and logs a repair, unless the same one is waiting to be taken.
func (d *damageLog) repaired(path, outcome string) {
	r := Repair{Path: filepath.Clean(path), Outcome: outcome}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.repairs) < repairsMax && !slices.Contains(d.repairs, r) {
		d.repairs = append(d.repairs, r)
		d.logger.Warn("a file was damaged", "file", path, "outcome", outcome)
	}
}

// TakeRepairs returns the repairs since the previous call, including those that Open made.
func (g *Group) TakeRepairs() []Repair {
	d := g.dir.damage
	d.mu.Lock()
	defer d.mu.Unlock()
	list := d.repairs
	d.repairs = nil
	return list
}

// suspect records that the blocks that overlap [off, off+n) of a volume may be unreadable.
func (d *damageLog) suspect(volume uint32, off, n int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.unreadable[volume] == nil {
		d.unreadable[volume] = roaring64.New()
	}
	d.unreadable[volume].AddRange(uint64(off/leaf.BlockSize), uint64(alignUp(off+n)/leaf.BlockSize))
}

// clear records that the whole blocks in [off, end) of a volume are readable.
func (d *damageLog) clear(volume uint32, off, end int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if blocks := d.unreadable[volume]; blocks != nil {
		blocks.RemoveRange(uint64(off/leaf.BlockSize), uint64(alignUp(end)/leaf.BlockSize))
	}
}

// ranges returns at most limit of the suspect ranges in [off, size) of a volume, and the total size
// of all its suspect blocks.
func (d *damageLog) ranges(volume uint32, off, size int64, limit int) (list []target.Range, total int64) {
	d.mu.Lock()
	defer d.mu.Unlock()

	blocks := d.unreadable[volume]
	if blocks == nil {
		return nil, 0
	}

	it := blocks.Iterator()
	for it.AdvanceIfNeeded(uint64(off / leaf.BlockSize)); limit > 0 && it.HasNext(); {
		at := int64(it.Next()) * leaf.BlockSize
		if at >= size {
			break
		}
		if n := len(list); n == 0 || list[n-1].End() != at {
			if n == limit {
				break
			}
			list = append(list, target.Range{Off: at})
		}
		list[len(list)-1].Len += min(leaf.BlockSize, size-at)
	}

	return list, int64(blocks.GetCardinality()) * leaf.BlockSize
}
