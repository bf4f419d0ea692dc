package wal

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/crc32c"
)

// readScratch holds the temporary buffers of one ReadPayload call.
type readScratch struct {
	prefix []byte
	edge   []byte
	bufs   [2][]byte
}

var readPool = sync.Pool{New: func() any { return new(readScratch) }}

func grow(b []byte, n int64) []byte {
	if int64(cap(b)) < n {
		return make([]byte, n)
	}
	return b[:n]
}

// ReadPayload fills p with bytes [delta, delta+len(p)) of the payload of the record at pos and
// verifies their checksums. payload is the length of the record's whole payload. The caller must
// keep the segment from being freed during the call.
func (l *Log) ReadPayload(p []byte, pos Pos, payload, delta int64) error {
	s := l.find(l.Segment(pos))
	if s == nil {
		return fmt.Errorf("log segment was recycled: position %d", pos)
	}

	sc := readPool.Get().(*readScratch)
	defer readPool.Put(sc)

	off := int64(uint64(pos) % uint64(s.Bytes))
	first, end := delta/PayloadBlock, blocksOf(delta+int64(len(p)))
	from, to := first*PayloadBlock, min(end*PayloadBlock, payload)
	data := p
	if from != delta || to != delta+int64(len(p)) {
		sc.edge = grow(sc.edge, to-from)
		data = sc.edge
	}

	err := sc.readBlocks(s, off, payload, first, data)
	if errors.Is(err, errPayload) { // the damage may be in the page cache only
		start := off / PageBytes * PageBytes
		s.file.Drop(start, align(off+RecordBytes(payload), PageBytes)-start)
		err = sc.readBlocks(s, off, payload, first, data)
	}

	if err != nil && s.repairFromPartner(off, payload, first, to-from) {
		err = sc.readBlocks(s, off, payload, first, data)
	}
	if err != nil {
		return fmt.Errorf("%s at %d: %w", s.name, off, err)
	}
	if &data[0] != &p[0] {
		copy(p, data[delta-from:])
	}
	return nil
}

// IsDamage reports whether an error of ReadPayload means that the stored bytes are wrong or
// missing, so that a retry cannot succeed.
func IsDamage(err error) bool {
	return errors.Is(err, errPayload) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// PrefetchPayload hints that ReadPayload will soon be called for n bytes with the same arguments.
func (l *Log) PrefetchPayload(n int64, pos Pos, payload, delta int64) {
	s := l.find(l.Segment(pos))
	if s == nil {
		return
	}

	off, prefix := int64(uint64(pos)%uint64(s.Bytes)), prefixBytes(payload)
	from, to := delta/PayloadBlock*PayloadBlock, min(blocksOf(delta+n)*PayloadBlock, payload)
	if from == 0 {
		vfs.Prefetch(s.file, off, prefix+to)
		return
	}

	vfs.Prefetch(s.file, off, prefix)
	vfs.Prefetch(s.file, off+prefix+from, to-from)
}

// readBlocks reads whole payload blocks of the record at off into data, starting at block first,
// and verifies them.
func (sc *readScratch) readBlocks(s *segment, off, payload, first int64, data []byte) error {
	prefix := prefixBytes(payload)
	if first == 0 { // one call for prefix and payload
		sc.prefix = grow(sc.prefix, prefix)
		sc.bufs = [2][]byte{sc.prefix, data}
		err := s.file.ReadvAt(sc.bufs[:], off)
		sc.bufs = [2][]byte{}
		if err != nil {
			return err
		}
		return checkBlocks(sc.prefix[HeaderBytes:], data, s.seed)
	}

	sc.prefix = grow(sc.prefix, 4*blocksOf(int64(len(data))))
	if _, err := s.file.ReadAt(sc.prefix, off+HeaderBytes+4*first); err != nil {
		return err
	}
	if _, err := s.file.ReadAt(data, off+prefix+first*PayloadBlock); err != nil {
		return err
	}
	return checkBlocks(sc.prefix, data, s.seed)
}

// checkBlocks compares data with its checksums.
func checkBlocks(sums, data []byte, seed uint32) error {
	for len(data) > 0 {
		step := min(len(data), PayloadBlock)
		want := binary.LittleEndian.Uint32(sums)
		if got := crc32c.Update(seed, data[:step]); got != want {
			return fmt.Errorf("%w: checksum %08x, want %08x", errPayload, got, want)
		}
		data, sums = data[step:], sums[4:]
	}
	return nil
}

// find returns the live segment with number n; nil if there is none.
func (l *Log) find(n uint64) *segment {
	live := *l.live.Load()
	i, ok := slices.BinarySearchFunc(live, n, func(s *segment, n uint64) int { return cmp.Compare(s.Number, n) })
	if !ok {
		return nil
	}
	return live[i]
}
