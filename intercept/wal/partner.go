package wal

// MirroredFile is a file of which the other gateway of a pair may have a copy.
type MirroredFile interface {
	// ReadPartner fills p from the partner's copy, and reports whether that was possible. The copy may be outdated or damaged, so the
	// caller must verify the result.
	ReadPartner(p []byte, off int64) bool
	// Repair writes bytes from ReadPartner that the caller has verified. They become durable with the next sync.
	Repair(p []byte, off int64) error
	// PostponeLoss must be called before damaged content is given up. If it returns true, the partner could not be asked yet, and the
	// caller must try again later. It returns false unless canWait is true.
	PostponeLoss(canWait bool) bool
}

// repairFromPartner replaces the damaged ones among n bytes of payload blocks, from block first on, of the record at off. It reports
// whether the partner has answered. Checksums are seeded for each use of a segment file, so older content never passes.
func (s *segment) repairFromPartner(off, payload, first, n int64) bool {
	f, ok := s.file.(MirroredFile)
	if !ok {
		return false
	}
	sumsAt, dataAt := off+HeaderBytes+4*first, off+prefixBytes(payload)+first*PayloadBlock
	sums := make([]byte, 4*blocksOf(n))
	if !f.ReadPartner(sums, sumsAt) {
		return false
	}
	data, local := make([]byte, n), make([]byte, PayloadBlock)
	if !f.ReadPartner(data, dataAt) {
		return false
	}
	var sc readScratch
	for i := range blocksOf(n) {
		sum, block := sums[4*i:][:4], data[i*PayloadBlock:min((i+1)*PayloadBlock, n)]
		if checkBlocks(sum, block, s.seed) != nil || sc.readBlocks(s, off, payload, first+i, local[:len(block)]) == nil {
			continue
		}
		if f.Repair(sum, sumsAt+4*i) != nil || f.Repair(block, dataAt+i*PayloadBlock) != nil {
			break
		}
	}
	return true
}

// Files returns the paths of the segment files that a recovery would need.
func (l *Log) Files() (paths []string) {
	for _, s := range *l.live.Load() {
		paths = append(paths, s.name)
	}
	return paths
}
