package xfs

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/crc32c"
	"github.com/weirstor/weir/target/ranges"
)

// The log is a ring of 512-byte sectors. A record consists of a header (struct xlog_rec_header) and
// a payload. The first four bytes of each payload sector are replaced by the cycle number, which
// counts the passes around the ring, and the original bytes are saved in the header (XFS Algorithms
// & Data Structures, "Journaling Log").
const (
	logSector = 512
	logMagic  = 0xfeedbabe

	headerSums   = 328 // bytes of a header that its checksum covers
	extendedSums = 260 // the same for an extended header
	cycleSectors = 64  // number of sectors whose first bytes one header saves
	linuxLittle  = 1   // written by a little-endian machine
	recordMax    = 256<<10 + 32*logSector

	inFlight        = 8         // number of records that XFS writes concurrently (XLOG_MAX_ICLOGS)
	lastTries       = 64        // number of headers before the head to try when looking for a complete record
	maxLogBytes     = 2 << 30   // XFS_MAX_LOG_BYTES
	replayedBytes   = 96 << 20  // replay stops when the overlay and the uncommitted items exceed this size
	overlayBytesMax = 256 << 20 // the overlay may grow to this size so that a transaction is applied completely
	readBytes       = 32 << 30  // limit on the bytes read to apply items; a tiny item can require a 64 KiB read
)

// Replayed returns a View of the file system as a mount would see it, with the log's committed
// transactions overlaid in memory. The Replay lists the replaced sectors and says why the replay is
// incomplete, if it is. After a clean unmount, the View is the original one. As in kernel recovery,
// the log ends at a torn record among the last ones. Intent items are not completed, and quotas are
// not replayed.
func (f *FileSystem) Replayed() (fs.View, fs.Replay, error) {
	span := f.fsSpan(f.logStart, f.logBlocks)
	switch {
	case f.logStart == 0: // only the external log could tell whether a replay is needed
		return f.r, fs.Replay{Cut: "its log is on another device"}, nil
	case f.newerLog:
		return f.r, fs.Replay{Cut: "its log has entries of a newer kind"}, nil
	case span.Len == 0 || span.Len > maxLogBytes:
		return f.r, fs.Replay{Cut: "its log is damaged or too large"}, nil
	}

	l := &logRing{f: f, off: span.Off, sectors: span.Len / logSector}
	tail, to, err := l.live()
	p := newReplay(f)
	if err == nil && tail != 0 {
		err = l.walk(tail, to, p.record)
	}

	if errors.Is(err, errLogDamaged) {
		p.damaged = true
	} else if err != nil {
		return f.r, fs.Replay{}, err
	}

	if len(p.over.sectors) == 0 {
		return f.r, fs.Replay{Cut: p.incomplete()}, nil
	}

	var over []target.Range
	for sector := range p.over.sectors {
		over = append(over, target.Range{Off: sector * logSector, Len: logSector})
	}

	return p.over, fs.Replay{Blocks: len(over), Over: ranges.Union(over), Cut: p.incomplete()}, nil
}

// errLogDamaged reports that a record which replay needs is invalid.
var errLogDamaged = errors.New(logDamaged)

// logRing reads the log. Sectors are counted from its beginning.
type logRing struct {
	f       *FileSystem
	off     int64
	sectors int64
}

// record is one log record with its payload restored.
type record struct {
	at      int64 // sector of its header
	sectors int64 // length, including the header
	lsn     uint64
	tail    uint64 // position of the oldest record that replay needs
	ops     uint32
	payload []byte
}

// lsnAt returns the log sequence number (LSN) for a cycle number and a sector.
func lsnAt(cycle uint32, sector int64) uint64 { return uint64(cycle)<<32 | uint64(uint32(sector)) }

// read fills p with whole sectors, starting at sector at and wrapping around the end of the ring.
func (l *logRing) read(p []byte, at int64) error {
	for at %= l.sectors; len(p) > 0; at = 0 {
		n := min(int64(len(p)), (l.sectors-at)*logSector)
		if err := l.f.r.ReadAt(p[:n], l.off+at*logSector); err != nil {
			return fmt.Errorf("xfs log at sector %d: %w", at, err)
		}
		p = p[n:]
	}
	return nil
}

// cycle returns the cycle number with which a sector was written.
func (l *logRing) cycle(at int64) (uint32, error) {
	var b [logSector]byte
	if err := l.read(b[:], at); err != nil {
		return 0, err
	}
	return cycleOf(b[:]), nil
}

func cycleOf(sector []byte) uint32 {
	if c := be32(sector, 0); c != logMagic {
		return c
	}
	return be32(sector, 4)
}

// head returns the sector after the most recently written one, which is the first sector still from
// the previous cycle.
func (l *logRing) head() (int64, error) {
	first, err := l.cycle(0)
	if err != nil {
		return 0, err
	}

	lo, hi := int64(0), l.sectors // invariant: lo has cycle number first, and hi does not
	for hi-lo > 1 {
		mid := (lo + hi) / 2
		c, err := l.cycle(mid)
		if err != nil {
			return 0, err
		}
		if c == first {
			lo = mid
		} else {
			hi = mid
		}
	}

	return hi % l.sectors, nil
}

// live returns the LSN at which replay starts and the sector at which it ends. tail is 0 if there
// is nothing to replay.
func (l *logRing) live() (tail uint64, to int64, err error) {
	if l.sectors < 64 {
		return 0, 0, errLogDamaged
	}
	if first, err := l.cycle(0); err != nil || first == 0 { // a zeroed log is empty
		return 0, 0, err
	}

	head, err := l.head()
	if err != nil {
		return 0, 0, err
	}

	last, err := l.last(head)
	if err != nil || last != nil && last.unmount() {
		return 0, 0, err
	}
	if last == nil || last.tail == 0 || int64(uint32(last.tail)) >= l.sectors {
		return 0, 0, errLogDamaged
	}
	return last.tail, (last.at + last.sectors) % l.sectors, nil
}

// last returns the last complete record before head, or nil if there is none nearby.
func (l *logRing) last(head int64) (*record, error) {
	n := min(l.sectors, (inFlight+1)*recordMax/logSector)
	b := make([]byte, n*logSector)
	if err := l.read(b, head+l.sectors-n); err != nil {
		return nil, err
	}

	tries := 0
	for i := n - 1; i >= 0 && tries < lastTries; i-- {
		if be32(b, int(i*logSector)) != logMagic {
			continue
		}
		tries++
		r, err := l.record((head + l.sectors - n + i) % l.sectors)
		if r != nil || err != nil {
			return r, err
		}
	}

	return nil, nil
}

// unmount reports whether r is an unmount record, which means that no earlier record needs replay.
func (r *record) unmount() bool {
	return r.ops == 1 && len(r.payload) >= opHeader && r.payload[9]&opUnmount != 0
}

// record reads the record whose header is at sector at. It returns nil if the record is invalid or
// torn.
func (l *logRing) record(at int64) (*record, error) {
	h := make([]byte, logSector)
	if err := l.read(h, at); err != nil {
		return nil, err
	}

	payload := int64(be32(h, 12))
	r := &record{at: at, lsn: be64(h, 16), tail: be64(h, 24), ops: be32(h, 40)}
	version, size := be32(h, 8), int64(be32(h, 320))
	switch {
	case be32(h, 0) != logMagic || be32(h, 300) != linuxLittle || version < 1 || version > 2:
		return nil, nil
	case payload <= 0 || payload > recordMax || r.lsn != lsnAt(be32(h, 4), at):
		return nil, nil
	case [16]byte(h[304:]) != l.f.logUUID:
		return nil, nil
	}

	headers := int64(1)
	if version == 2 && size > cycleSectors*logSector && size <= recordMax {
		headers = (size + cycleSectors*logSector - 1) / (cycleSectors * logSector)
	}

	body := (payload + logSector - 1) / logSector
	if r.sectors = headers + body; body > headers*cycleSectors || r.sectors > l.sectors {
		return nil, nil
	}

	b := make([]byte, r.sectors*logSector)
	if err := l.read(b, at); err != nil {
		return nil, err
	}
	if !l.verifyChecksum(b[:headers*logSector], b[headers*logSector:][:payload]) {
		return nil, nil
	}

	r.payload = b[headers*logSector:][:payload]
	restoreCycles(b[:headers*logSector], r.payload)
	return r, nil
}

// verifyChecksum verifies a record's checksum: the CRC-32C of the headers, with the checksum field
// zeroed, and of the payload as stored on disk. Version 4 may omit the checksum, and mkfs omits it
// for the unmount record.
func (l *logRing) verifyChecksum(headers, payload []byte) bool {
	want := le32(headers, 32)
	if want == 0 && (!l.f.v5 || (&record{ops: be32(headers, 40), payload: payload}).unmount()) {
		return true
	}

	var first [headerSums]byte
	copy(first[:], headers)
	clear(first[32:36])

	sum := crc32c.Sum(first[:])
	for i := 1; i < (len(payload)+cycleSectors*logSector-1)/(cycleSectors*logSector); i++ {
		sum = crc32c.Update(sum, headers[i*logSector:][:extendedSums])
	}

	return crc32c.Update(sum, payload) == want
}

// restoreCycles replaces the cycle number in each payload sector with the original bytes saved in
// the headers.
func restoreCycles(headers, payload []byte) {
	for i := 0; i*logSector+4 <= len(payload); i++ {
		kept := headers[44+4*i:]
		if i >= cycleSectors {
			kept = headers[i/cycleSectors*logSector+4+i%cycleSectors*4:]
		}
		copy(payload[i*logSector:i*logSector+4], kept[:4])
	}
}

// walk calls visit for each record from LSN tail up to sector to. It stops early when visit returns
// false, or at a record that is torn or out of sequence. It returns errLogDamaged if a crash cannot
// explain that record.
func (l *logRing) walk(tail uint64, to int64, visit func(*record) (bool, error)) error {
	before := tail - 1
	at := int64(uint32(tail))
	for left := l.sectors; left > 0; {
		r, err := l.record(at)
		if err != nil {
			return err
		}
		if r == nil || r.lsn <= before || before < tail && r.lsn != tail {
			return l.checkTorn(at, to)
		}
		if more, err := visit(r); !more || err != nil {
			return err
		}

		before, left = r.lsn, left-r.sectors
		if at = (at + r.sectors) % l.sectors; at == to {
			return nil
		}
	}

	return nil
}

// checkTorn returns errLogDamaged unless the invalid record at sector at may have been in flight
// together with the one that ends at sector to. The changes in such records were not yet durable,
// so a mount discards them too (xlog_verify_head).
func (l *logRing) checkTorn(at, to int64) error {
	n := (to - at + l.sectors) % l.sectors
	if n > inFlight*recordMax/logSector {
		return errLogDamaged
	}

	later := 0
	for i := int64(1); i < n; i++ {
		r, err := l.record((at + i) % l.sectors)
		if err != nil {
			return err
		}
		if r == nil {
			continue
		}
		if later, i = later+1, i+r.sectors-1; later >= inFlight {
			return errLogDamaged
		}
	}

	return nil
}
