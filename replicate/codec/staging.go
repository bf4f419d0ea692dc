package codec

import (
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// Staging redirects the changes of a volume to its staging volume (ident.VolumeID.Staging). They
// are classified and matched as usual, against old content of which the decoder has some blocks in
// the staging volume, and the others in the real one. It is safe for concurrent use.
type Staging interface {
	// Holds reports whether the staging volume has the old content of a block. Otherwise the real
	// volume has it, and the staging volume's block is zero. Only written blocks and known old
	// blocks are asked for.
	Holds(block int64) bool
	// NoteChanged is called for each block that the packs write. It must not affect Holds.
	NoteChanged(block int64)
}

// target returns the volume that the packs write.
func (c *VolumeChange) target() ident.VolumeID {
	if c.Staging != nil {
		return c.Volume.Staging()
	}
	return c.Volume
}

// replaced returns the old leaf of the target's block at off, whose leaf in Old is given.
func (c *VolumeChange) replaced(off int64, old leaf.Leaf) leaf.Leaf {
	if c.Staging != nil && !c.Staging.Holds(off/blockSize) {
		return 0
	}
	return old
}

// staged reports whether the epoch writes to staging volumes.
func (ep *epoch) staged() bool { return len(ep.changes) > 0 && ep.changes[0].Staging != nil }

// nameStaging completes the volume table of a staged epoch. The real volumes have their indexes in
// changes, and the staging volumes follow in the same order.
func (ep *epoch) nameStaging() {
	for i := range ep.changes {
		id := ep.changes[i].target()
		ep.byID[id], ep.named = i, append(ep.named, id)
	}
}

// stagedChunk is frameWriter.dataChunk for the chunk [a, b) of w in a staged epoch. It extends the
// chunk to whole blocks, because the staging volume may lack their unchanged bytes.
func (j *job) stagedChunk(w *window, class classify.Class, a, b int, matches []match) (Encoding, [numColumns]int) {
	lo, hi := int(blockFloor(int64(a))), int(min(blockCeil(int64(b)), j.changes[w.volume].Size-w.off))
	out := j.redirect(j.redirected[:0], w.volume, w.off, match{at: lo, n: a - lo, op: opSelf})
	out = j.redirect(out, w.volume, w.off, matches...)
	j.redirected = j.redirect(out, w.volume, w.off, match{at: b, n: hi - b, op: opSelf})
	before := j.frame.sizes()
	j.frame.chunk(w.off+int64(lo), class, w.new[lo:hi], lo, j.redirected)
	return j.frame.accountChunk(class, b-a, matches, before)
}

// redirect appends matches to out, and makes each copy of old content name the volume that holds
// its source. The positions of the matches count from the offset off of the given volume.
func (j *job) redirect(out []match, volume int, off int64, matches ...match) []match {
	for _, m := range matches {
		switch {
		case m.op == opInner:
			z := *m.inner
			z.matches, m.inner = j.redirect(nil, volume, off+int64(m.at), z.matches...), &z
			out = append(out, m)
		case m.op == opSelf:
			m.from = origin{volume: volume}
			out = j.splitByHolder(out, off, m)
		case fromOld(m):
			out = j.splitByHolder(out, off, m)
		default:
			out = append(out, m)
		}
	}

	return out
}

// splitByHolder appends a part of the copy m for each run of source blocks that lie in one volume.
func (j *job) splitByHolder(out []match, off int64, m match) []match {
	staging := j.changes[m.from.volume].Staging
	for m.n > 0 {
		source := off + int64(m.at) + m.from.disp
		held, end := staging.Holds(source/blockSize), blockCeil(source+1)
		for end < source+int64(m.n) && staging.Holds(end/blockSize) == held {
			end += blockSize
		}

		part := m
		if part.n = min(m.n, int(end-source)); held {
			part.from.volume += len(j.changes)
		} else {
			part.op = opNear
		}

		out, m.at, m.n = append(out, part), m.at+part.n, m.n-part.n
	}

	return out
}
