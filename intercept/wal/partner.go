package wal

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/weirstor/weir/target/crc32c"
)

// MirroredFile is a file of which the other gateway of a pair may have a copy.
type MirroredFile interface {
	// ReadPartner fills p from the partner's copy, and reports whether the partner has answered.
	// The copy may be outdated, damaged or missing, so the caller must verify the result.
	ReadPartner(p []byte, off int64) bool
	// Repair writes bytes from ReadPartner that the caller has verified. They become durable with
	// the next sync.
	Repair(p []byte, off int64) error
	// PostponeLoss must be called before damaged content is given up. If it returns true, the
	// partner could not be asked yet, and the caller must try again later. It returns false unless
	// canWait is true.
	PostponeLoss(canWait bool) bool
}

// repairFromPartner replaces the damaged ones among n bytes of payload blocks, from block first on,
// of the record at off. It reports whether the partner has answered. Checksums are seeded for each
// use of a segment file, so older content never passes.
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

// RepairHeaders repairs from the partner everything but the payloads of writes in n bytes at off of
// a file, if that is a live segment. The caller must keep the segment from being freed during the
// call.
func (l *Log) RepairHeaders(name string, off, n int64) {
	live := *l.live.Load()
	i := slices.IndexFunc(live, func(s *segment) bool { return s.name == name })
	if i < 0 {
		return
	}

	s, page := live[i], make([]byte, PageBytes)
	f, ok := s.file.(MirroredFile)
	if !ok || !f.ReadPartner(page, 0) {
		return
	}
	if h, err := DecodeHeader(page); err != nil || h.Incarnation != s.Incarnation {
		return
	}

	repair := func(good []byte, at int64) {
		ours := make([]byte, len(good))
		if n, _ := s.file.ReadAt(ours, at); !bytes.Equal(ours[:n], good) {
			_ = f.Repair(good, at) // the header file is the next resort
		}
	}

	repair(page, 0)

	margin := align(prefixBytes(s.Bytes), PageBytes) // a header can overlap either end of the range
	l.mu.Lock()
	from, to := max(align(off, recordAlign)-margin, PageBytes, s.before(l.mu.start)), min(off+n+margin, s.room)
	l.mu.Unlock()

	if s.cut > 0 {
		to = min(to, s.cut)
	}

	theirs, written := make([]byte, max(to-from, 0)), l.Watermark()
	if !f.ReadPartner(theirs, from) {
		return
	}

	for at := int64(0); at+HeaderBytes <= int64(len(theirs)); {
		b := theirs[at:]
		rec, payload := parseHeader(b)
		prefix := prefixBytes(payload)
		if !rec.valid(payload) || rec.Seq > written || prefix > int64(len(b)) ||
			binary.LittleEndian.Uint32(b[offCRC:]) != crc32c.Update(s.seed, b[offKind:prefix]) {
			at += recordAlign
			continue
		}

		if rec.Kind == KindWrite {
			repair(b[:prefix], from+at)
		} else if _, total, err := decodeRecord(b, s.seed); err == nil {
			repair(b[:total], from+at)
		}

		at += RecordBytes(payload)
	}
}
