package disk

import (
	"context"
	"slices"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// bridgeBlocksMax is the maximum length of a bridge: a run of unchanged blocks that is rewritten to
// join the writes on either side of it. Writing 16 KiB more is cheaper than a separate write.
const bridgeBlocksMax = 4

// plan lists the blocks that must be written to bring a disk to a point.
type plan struct {
	blocks    ranges.Set // all blocks that change
	important uint64     // number of changed blocks that hold metadata, or a small or medium change
	bridges   ranges.Set // unchanged blocks that are rewritten to join writes; the disk already matches the point there
	foreign   ranges.Set // blocks with unexpected content on the disk
	collided  ranges.Set // changed blocks whose content on the disk has the same unkeyed leaf as the right content
}

func (p *plan) add(block uint64, c classify.Class) {
	p.blocks.Add(int64(block), 1)
	if c != classify.LargeData && c != classify.ZeroBlock {
		p.important++
	}
}

// written returns all blocks to write, including bridges.
func (p *plan) written() ranges.Set {
	if len(p.bridges) == 0 {
		return p.blocks
	}
	return ranges.Union(p.blocks, p.bridges)
}

// difference finds the blocks in which two points differ, and checks that the disk matches from in
// those blocks.
func (k *copier) difference(ctx context.Context, v Volume, from, to Content) (*plan, error) {
	c := &comparison{k: k, from: from, to: to, oldHasher: hasherOf(from), newHasher: hasherOf(to), plan: &plan{}}
	k.job.setPriority(small)
	err := v.Changed(from, to, func(first, count uint64) error {
		return eachStep(blockRange(first, count), func(first, count uint64) error { return c.add(ctx, first, count) })
	})
	if err == nil {
		err = c.flush(ctx)
	}
	if err == nil {
		err = c.catchUp(0)
	}
	return c.plan, err
}

// comparison compares two points in windows of at most stepBlocks blocks.
type comparison struct {
	k        *copier
	from, to Content // from is nil for zeroes
	plan     *plan
	found    uint64   // number of blocks in plan
	bridged  uint64   // number of those that are bridges
	window   leaf.Run // not compared yet
	was, is  [stepBlocks]BlockInfo
	waiting  []differing // found, but not yet compared with the disk
	dense    bool        // the disk has allocated zeroes, so asking for holes is pointless
	cold     int         // number of further runs to prefetch, because a read has waited for the disk
	misses   vfs.MissDetector

	oldHasher, newHasher hasher // of from and to
}

// add queues blocks for comparison. Calls must be in ascending order.
func (c *comparison) add(ctx context.Context, first, count uint64) error {
	w := &c.window
	if w.Count > 0 && first <= w.First+w.Count+bridgeBlocksMax && first+count-w.First <= stepBlocks {
		w.Count = first + count - w.First
		return nil
	}
	if err := c.flush(ctx); err != nil {
		return err
	}
	*w = leaf.Run{First: first, Count: count}
	return nil
}

// flush compares the window.
func (c *comparison) flush(ctx context.Context) error {
	w := c.window
	c.window = leaf.Run{}
	if w.Count == 0 {
		return nil
	}
	if err := c.k.job.step(ctx); err != nil {
		return err
	}

	was, is := c.was[:w.Count], c.is[:w.Count]
	if c.from == nil {
		clear(was)
	} else if err := c.from.Blocks(w.First, was); err != nil {
		return err
	}

	if err := c.to.Blocks(w.First, is); err != nil {
		return err
	}

	for i := 0; i < len(is); {
		if was[i].sameAs(is[i]) {
			i++
			continue
		}
		n := writeRunLength(was[i:], is[i:])
		if err := c.enqueue(differing{w.First + uint64(i), was[i : i+n], is[i : i+n]}); err != nil {
			return err
		}
		i += n
	}

	return nil
}

// differing is a run of blocks that is written as one, with the blocks' descriptions at both
// points.
type differing struct {
	first   uint64
	was, is []BlockInfo
}

// enqueue queues d for comparison with the disk. Ingestion has usually left its blocks in the page
// cache. Otherwise a short run is prefetched, and waits in the queue while the disk reads it.
func (c *comparison) enqueue(d differing) error {
	n := int64(len(d.is)) * leaf.BlockSize
	if n >= holeBytesMin || c.cold == 0 {
		c.waiting = append(c.waiting, d)
		return c.catchUp(0)
	}
	c.cold--
	c.k.backing.prefetch(int64(d.first)*leaf.BlockSize, n)
	c.waiting = append(c.waiting, differing{d.first, slices.Clone(d.was), slices.Clone(d.is)})
	return c.catchUp(vfs.PrefetchCount)
}

// catchUp compares the oldest queued runs until at most left remain.
func (c *comparison) catchUp(left int) error {
	for ; len(c.waiting) > left; c.waiting = c.waiting[1:] {
		d := c.waiting[0]
		if err := c.compare(d.first, d.was, d.is); err != nil {
			return err
		}
	}
	return nil
}

// writeRunLength returns how many blocks to write as one run, given that the first block differs.
// The run extends over gaps of up to bridgeBlocksMax equal blocks. Zero blocks are never bridged,
// because they may be a hole.
func writeRunLength(was, is []BlockInfo) int {
	n := 1
	for i := 1; i < len(is) && i <= n+bridgeBlocksMax; i++ {
		if !was[i].sameAs(is[i]) {
			n = i + 1
		} else if is[i].Leaf == 0 {
			break
		}
	}
	return n
}

// compare reads blocks from the disk and adds them to the plan, marking those with unexpected
// content as foreign.
func (c *comparison) compare(first uint64, was, is []BlockInfo) error {
	b, done := withBuffer(int64(len(is)) * leaf.BlockSize)
	defer done()

	began := time.Now()
	if err := c.read(b, int64(first)*leaf.BlockSize, was); err != nil {
		return err
	}
	if c.misses.Missed(len(b), time.Since(began)) {
		c.cold = 2 * vfs.PrefetchCount
	}

	before := c.priority()
	for i := range is {
		c.compareBlock(first+uint64(i), b[i*leaf.BlockSize:(i+1)*leaf.BlockSize], was[i], is[i])
	}

	c.found += uint64(len(is))
	if now := c.priority(); now != before {
		c.k.job.setPriority(now)
	}
	return nil
}

// compareBlock adds a block to the plan, given its data on the disk.
func (c *comparison) compareBlock(block uint64, data []byte, was, is BlockInfo) {
	// A conversion changes the leaf of a block, but usually not its content. Only the keyed leaf
	// proves that the disk has that content.
	converted := c.converts(block)
	if converted && c.newHasher.leafOf(block, data) == is.Leaf {
		return
	}

	if was.sameAs(is) {
		c.plan.bridges.Add(int64(block), 1)
		c.bridged++
	} else {
		c.plan.add(block, is.Class)
	}

	got := c.oldHasher.leafOf(block, data)
	switch {
	case got == was.Leaf:
		if converted && c.hasOldLeaf(block, got) {
			c.plan.collided.Add(int64(block), 1)
		}
	case c.k.lost.explains(block, c.oldHasher, got):
	case converted || c.newHasher.leafOf(block, data) != is.Leaf:
		c.plan.foreign.Add(int64(block), 1)
	}
}

// converts reports whether a block gets a keyed leaf in this change. It is false for a block that
// the volume's growth affects, because Disk.grow zeroes such a block unless it is written.
func (c *comparison) converts(block uint64) bool {
	key := c.newHasher.scheme.KeyAt(int64(block))
	grows := c.newHasher.size > c.oldHasher.size && int64(block+1)*leaf.BlockSize > c.oldHasher.size
	return !key.IsZero() && key != c.oldHasher.scheme.KeyAt(int64(block)) && !grows
}

// hasOldLeaf reports whether the new content of a block has the leaf l in the old scheme. The result
// is only logged, so an unreadable block is no error here.
func (c *comparison) hasOldLeaf(block uint64, l leaf.Leaf) bool {
	data := make([]byte, leaf.BlockSize)
	return l != 0 && c.to.ReadAt(data, int64(block)*leaf.BlockSize) == nil && c.oldHasher.leafOf(block, data) == l
}

// priority returns the priority of the part of the change that has been found.
func (c *comparison) priority() priority { return priorityOf(c.found, c.plan.important+c.bridged) }

// holeBytesMin is the length from which checking for a hole is cheaper than reading the range.
const holeBytesMin = 64 << 10

// read fills b from the disk. If the range should be zero and is a hole, it is not read, to avoid
// filling the page cache with zeroes.
func (c *comparison) read(b []byte, off int64, was []BlockInfo) error {
	if !c.dense && len(b) >= holeBytesMin && !slices.ContainsFunc(was, func(k BlockInfo) bool { return k.Leaf != 0 }) {
		data := int64(0)
		err := c.k.backing.Data(target.Range{Off: off, Len: int64(len(b))}, func(r target.Range) error {
			data += r.Len
			return nil
		})
		if err != nil || data == 0 {
			clear(b)
			return err
		}
		c.dense = data == int64(len(b))
	}

	return c.k.backing.ReadAt(b, off)
}

// gather fills b with the blocks starting at first. Bridges are read from the disk if they still
// match the point, and everything else from the store. Bridges may extend beyond either end of b.
func (k *copier) gather(to Content, first uint64, b []byte, bridges ranges.Set) error {
	if len(bridges) == 0 {
		return to.ReadAt(b, int64(first)*leaf.BlockSize)
	}

	end := first + uint64(len(b)+leaf.BlockSize-1)/leaf.BlockSize
	at := func(block uint64) int { return min(int(block-first)*leaf.BlockSize, len(b)) }
	from, until := max(uint64(bridges[0].Off), first), min(uint64(bridges[len(bridges)-1].End()), end)
	var is [stepBlocks]BlockInfo

	if err := k.backing.ReadAt(b[at(from):at(until)], int64(from)*leaf.BlockSize); err != nil {
		return err
	}
	if err := to.Blocks(from, is[:until-from]); err != nil {
		return err
	}

	done := first
	read := func(until uint64) error {
		if part := b[at(done):at(until)]; len(part) > 0 {
			return to.ReadAt(part, int64(done)*leaf.BlockSize)
		}
		return nil
	}

	for _, r := range bridges {
		lo, hi := max(uint64(r.Off), first), min(uint64(r.End()), end)
		if lo >= hi || !matches(to.Scheme(), lo, b[at(lo):at(hi)], is[lo-from:hi-from]) {
			continue
		}
		if err := read(lo); err != nil {
			return err
		}
		done = hi
	}

	return read(end)
}

// matches reports whether the blocks in b, which begin with first, have the leaves listed in is.
func matches(scheme leaf.Scheme, first uint64, b []byte, is []BlockInfo) bool {
	if len(b) != len(is)*leaf.BlockSize {
		return false
	}
	for i := range is {
		if scheme.Of(int64(first)+int64(i), b[i*leaf.BlockSize:(i+1)*leaf.BlockSize]) != is[i].Leaf {
			return false
		}
	}
	return true
}
