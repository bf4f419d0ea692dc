package intercept

import (
	"context"
	"errors"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/wal"
)

// errAwaitsPartner postpones the destaging of a damaged block.
var errAwaitsPartner = errors.New("a block is damaged, and the other gateway of the pair, which may have a good copy, is not connected yet")

// postponeLoss reports whether a damaged block of b's volume must not be given up yet. Waiting
// keeps the log from being freed, so it ends well before hosts would have to wait too.
func (c *contentReader) postponeLoss(b *base) bool {
	f, ok := b.file.(wal.MirroredFile)
	used, budget := c.log.Used()
	return ok && f.PostponeLoss(used < budget/2)
}

// repairFromPartner replaces each damaged block that overlaps n bytes at off with the partner's, if
// that matches the block's leaf. It reports whether the partner has answered. The blocks must not
// be destaged meanwhile.
func (b *base) repairFromPartner(off int64, n int) bool {
	f, ok := b.file.(wal.MirroredFile)
	if !ok || b.saved.Load() != nil {
		return false
	}

	first := off / leaf.BlockSize
	entries := make([]leaf.Entry, alignUp(off+int64(n))/leaf.BlockSize-first)
	theirs, ours := make([]byte, len(entries)*leaf.BlockSize), make([]byte, leaf.BlockSize)
	if !f.ReadPartner(theirs, first*leaf.BlockSize) || b.leaves.Load(entries, first) != nil {
		return false
	}

	for i, e := range entries {
		block, at := theirs[i*leaf.BlockSize:][:leaf.BlockSize], (first+int64(i))*leaf.BlockSize
		if !e.Known || !b.matches(e, first+int64(i), block) || b.readBlocks(ours, at) == nil && b.matches(e, first+int64(i), ours) {
			continue
		}
		if size := b.size.Load(); size > at {
			block = block[:min(leaf.BlockSize, size-at)]
		}
		if f.Repair(block, at) != nil {
			break
		}
	}

	return true
}

// CheckLog reads all writes that are not destaged, which repairs the damaged ones from the partner.
// It saves the records that only the partner has. A pair calls it before a resync overwrites the
// partner's log.
func (g *Group) CheckLog(ctx context.Context) error {
	if err := g.log.SaveDropped(); err != nil {
		return err
	}

	st := g.stacks.pin()
	defer g.stacks.unpin(st)

	buf := make([]byte, repairStep)
	for _, b := range g.bases.all() {
		for _, l := range st.layers {
			written := l.volume(b.number)
			if written == nil {
				continue
			}

			for _, e := range written.get().Append(nil, 0, g.stacks.table.Load().size(b.number)) {
				for at := e.Off; !e.Zero() && at < e.End() && ctx.Err() == nil; at += repairStep {
					part := e.Clip(at, at+repairStep)
					if g.content.readEntry(part, buf[:part.Len]) != nil {
						g.dir.damage.suspect(b.number, part.Off, int64(part.Len))
					}
				}
			}
		}
	}

	return ctx.Err()
}

// CheckFile verifies n bytes at off of the named file in the group's directory, which repairs
// damaged blocks from the partner. A pair calls it where the copies differ. It ignores files other
// than log segments, bases, shadows and their leaf tables.
func (g *Group) CheckFile(name string, off, n int64) {
	path := filepath.Join(g.dir.path, name)
	if isSegment(name) {
		defer g.stacks.unpin(g.stacks.pin())
		g.log.RepairHeaders(path, off, n)
		return
	}

	files := g.contentFiles()
	content, isContent := files[path]
	hashed, isTable := files[strings.TrimSuffix(path, leafSuffix)+rawSuffix]
	switch {
	case isContent && content.shadow != nil:
		g.shadows.checkContent(content.shadow, content.base, off, n)
	case isContent:
		content.checkContent(off, n)
	case isTable:
		hashed.checkLeaves(off, n)
	}
}

func (b *base) checkLeaves(off, n int64) {
	for end := off + n; off < end; off = alignUp(off + 1) {
		b.writing.Lock()
		_ = b.leaves.RepairFromPartner(off, b.hashBlocks) // the comparison reports what still differs
		b.writing.Unlock()
	}
}

func (b *base) checkContent(off, n int64) {
	buf := make([]byte, min(n, baseReadMax))
	for end := off + n; off < end; {
		p := buf[:min(end-off, baseReadMax-off%baseReadMax)]
		_ = b.read(p, off, nil) // the partner has no good copy of what remains damaged, and the next read or scrub reports it
		off += int64(len(p))
	}
}

// contentFile is a base, or a file of a shadow.
type contentFile struct {
	*base
	shadow *shadow // nil for a base
}

// contentFiles returns the bases and the files of the shadows by their paths.
func (g *Group) contentFiles() map[string]contentFile {
	files := make(map[string]contentFile)
	for _, b := range g.bases.all() {
		raw, _ := baseNames(g.dir.path, b.id)
		files[raw] = contentFile{base: b}
	}

	for _, s := range *g.shadows.chain.Load() {
		s.mu.Lock()
		for _, b := range s.files {
			raw, _ := shadowNames(g.dir.path, s.id, b.id)
			files[raw] = contentFile{base: b, shadow: s}
		}
		s.mu.Unlock()
	}

	return files
}
