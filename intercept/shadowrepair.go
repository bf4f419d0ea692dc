package intercept

import (
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/wal"
)

// A hole in a shadow is usually content that was given up. The other gateway of a pair still has
// that content if it was away at the time, and fetching it would fill the disk again. A hole is
// therefore damage only if the content is never given up, or if a partner in sync has it.

// shadowRun is a run of blocks in a file of a shadow.
type shadowRun struct {
	of      *shadow
	file    *base
	first   int64 // number of the first block
	entries []leaf.Entry
	differs bool // a comparison has found that the partner's copy differs
}

// checkContent repairs the damaged blocks among n bytes at off of b, a file of s.
func (sh *shadows) checkContent(s *shadow, b *base, off, n int64) {
	sh.reading.RLock()
	defer sh.reading.RUnlock()

	end := alignUp(off+n) / leaf.BlockSize
	for first := off / leaf.BlockSize; first < end; first += stepBlocks {
		entries := make([]leaf.Entry, min(end-first, stepBlocks))
		if b.leaves.Load(entries, first) == nil { // otherwise the next read reports the table
			sh.repairFromPartner(shadowRun{of: s, file: b, first: first, entries: entries, differs: true})
		}
	}
}

// repairFromPartner replaces the damaged blocks of a run with the partner's. It reports whether the
// partner has answered for any of them.
func (sh *shadows) repairFromPartner(run shadowRun) (answered bool) {
	if _, mirrored := run.file.file.(wal.MirroredFile); !mirrored {
		return false
	}

	purposes := sh.purposesOf(run)
	block := make([]byte, leaf.BlockSize)
	for i := 0; i < len(run.entries); i++ {
		from := i
		for i < len(run.entries) && run.isDamaged(i, purposes[i], block) {
			i++
		}

		off := (run.first + int64(from)) * leaf.BlockSize
		if i > from && run.file.repairFromPartner(off, (i-from)*leaf.BlockSize) {
			answered = true
		}
	}

	return answered
}

// isDamaged reports whether block i of the run lacks content that it should have. It overwrites
// buf, which has the length of a block.
func (run shadowRun) isDamaged(i int, use purpose, buf []byte) bool {
	entry := run.entries[i]
	if !entry.Known || entry.Bad() { // no copy could be verified
		return false
	}

	off := (run.first + int64(i)) * leaf.BlockSize
	if readFull(run.file.file, buf, off) != nil {
		return true
	}
	if run.file.matches(entry, off/leaf.BlockSize, buf) {
		return false
	}
	if !leaf.IsZero(buf) || use == forSnapshot {
		return true
	}

	partner, mirrored := run.file.file.(leaf.MirroredFile)
	return run.differs && mirrored && partner.ReadInSync(buf, off) && !leaf.IsZero(buf)
}

// purposesOf returns the purpose of each block of a run. A block counts as needed for a snapshot if
// its purpose cannot be determined.
func (sh *shadows) purposesOf(run shadowRun) []purpose {
	purposes := make([]purpose, len(run.entries))
	for {
		committed := sh.ledger.committedEnd()
		err := sh.useOf(run.of, run.file.number, committed).classify(purposes, run.first)
		if sh.ledger.committedEnd() != committed { // the commit may have removed an earlier shadow
			continue
		}

		if err != nil {
			for i := range purposes {
				purposes[i] = forSnapshot
			}
		}
		return purposes
	}
}
