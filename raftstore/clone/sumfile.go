package clone

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/crc32c"
)

// Layout of a checksum file; docs/dev/formats/clone.md has the tables.
const (
	sumsMagic       = "WEIRCLS\x01"
	sumsHeaderBytes = 60
	scrubAt         = 64   // offset of the position of an unfinished scrub
	sumsStart       = 4096 // offset of the first entry
	sumBytes        = 4
)

// blockSum returns the entry for the content of block b. It is 0 only for zeroes, so that the file
// is as sparse as the data. It includes the block number, so that a misplaced write is found too.
func blockSum(b uint64, p []byte) uint32 {
	if leaf.IsZero(p) {
		return 0
	}
	return max(crc32c.Update(uint32(b), p), 1)
}

// sumsHeader is the header of a checksum file.
type sumsHeader struct {
	clone      ident.UUID
	volume     ident.VolumeID
	generation uint64 // of the map at the last checkpoint
	scrubbed   int64  // when the last scrub began, in Unix nanoseconds; 0: a scrub is due
}

func (h *sumsHeader) encode() []byte {
	b := append(append([]byte(sumsMagic), h.clone[:]...), h.volume.UUID[:]...)
	b = binary.LittleEndian.AppendUint64(b, h.generation)
	b = binary.LittleEndian.AppendUint64(b, uint64(h.scrubbed))
	return binary.LittleEndian.AppendUint32(b, crc32c.Sum(b))
}

func decodeSumsHeader(b []byte) (h sumsHeader, ok bool) {
	if len(b) != sumsHeaderBytes {
		return h, false
	}
	copy(h.clone[:], b[8:])
	copy(h.volume.UUID[:], b[24:])
	h.generation, h.scrubbed = binary.LittleEndian.Uint64(b[40:]), int64(binary.LittleEndian.Uint64(b[48:]))
	return h, bytes.Equal(b, h.encode())
}

// sumFile holds a checksum for each block of a data file. It is safe for concurrent use.
type sumFile struct {
	f vfs.File

	mu   sync.Mutex
	head sumsHeader
}

func sumOffset(b uint64) int64 { return sumsStart + int64(b)*sumBytes }

// openSums opens the checksum file that belongs to the map with the header h. If the file is
// missing, truncated, older than the map or has a damaged header, openSums empties it and reports
// that it is not valid.
func openSums(fsys vfs.FS, name string, h *header) (s *sumFile, valid bool, err error) {
	f, err := fsys.Create(name)
	if errors.Is(err, fs.ErrExist) {
		f, err = fsys.Open(name)
	}
	if err != nil {
		return nil, false, fmt.Errorf("checksums of a clone: %w", err)
	}

	s = &sumFile{f: f, head: sumsHeader{clone: h.clone, volume: h.volume, generation: h.generation}}
	if valid, err = s.load(h); err != nil {
		return nil, false, errors.Join(fmt.Errorf("%s: %w", name, err), f.Close())
	}
	return s, valid, nil
}

func (s *sumFile) load(h *header) (valid bool, err error) {
	if err := durable.RereadFile(s.f); err != nil {
		return false, err
	}

	size, err := s.f.Size()
	if err != nil {
		return false, err
	}

	want, b := sumOffset(blockCount(h.size)), make([]byte, sumsHeaderBytes)
	if _, err := s.f.ReadAt(b, 0); err == nil && size == want && h.generation > 0 {
		switch found, ok := decodeSumsHeader(b); {
		case !ok || found.clone != h.clone || found.volume != h.volume:
		case found.generation > h.generation:
			return false, fmt.Errorf("%w: its map was replaced by an older version (generation %d, want %d)", ErrDamaged, h.generation, found.generation)
		case found.generation+1 >= h.generation: // a crash can come between the map and this header
			s.head = found
			return true, s.update(func(s *sumsHeader) { s.generation = h.generation })
		}
	}

	// The header is written only when the map lists all regions as dirty.
	if err := s.f.Truncate(0); err != nil {
		return false, err
	}
	if err := s.f.Datasync(); err != nil {
		return false, err
	}
	return false, s.f.Truncate(want)
}

// update changes the header, and makes the whole file durable.
func (s *sumFile) update(change func(*sumsHeader)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.head)
	if _, err := s.f.WriteAt(s.head.encode(), 0); err != nil {
		return err
	}
	return s.f.Datasync()
}

// sync makes the entries durable.
func (s *sumFile) sync() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.f.Datasync()
}

func (s *sumFile) scrubbed() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Unix(0, s.head.scrubbed)
}

func encodePosition(b uint64) []byte {
	p := binary.LittleEndian.AppendUint64(nil, b)
	return binary.LittleEndian.AppendUint32(p, crc32c.Sum(p))
}

// setPosition records the block at which a scrub resumes. If the write is lost, blocks are only
// read again.
func (s *sumFile) setPosition(b uint64) { _, _ = s.f.WriteAt(encodePosition(b), scrubAt) }

// position returns the argument of setPosition, or 0.
func (s *sumFile) position() uint64 {
	p := encodePosition(0)
	_, err := s.f.ReadAt(p, scrubAt)
	if b := binary.LittleEndian.Uint64(p); err == nil && bytes.Equal(p, encodePosition(b)) {
		return b
	}
	return 0
}

// put stores the checksums of the blocks in p, which starts at block b.
func (s *sumFile) put(b uint64, p []byte) error {
	sums := make([]byte, 0, blockCount(int64(len(p)))*sumBytes)
	for block := range slices.Chunk(p, BlockBytes) {
		sums = binary.LittleEndian.AppendUint32(sums, blockSum(b+uint64(len(sums)/sumBytes), block))
	}
	_, err := s.f.WriteAt(sums, sumOffset(b))
	return err
}

// zero stores the checksums of n zero blocks.
func (s *sumFile) zero(b, n uint64) error { return s.f.Punch(sumOffset(b), int64(n)*sumBytes) }

// mismatches returns the blocks of p, which starts at block b, that do not have their checksum.
func (s *sumFile) mismatches(b uint64, p []byte) (bad []uint64, err error) {
	sums := make([]byte, blockCount(int64(len(p)))*sumBytes)
	if _, err := s.f.ReadAt(sums, sumOffset(b)); err != nil {
		return nil, fmt.Errorf("checksums: %w", err)
	}
	for block := range slices.Chunk(p, BlockBytes) {
		if blockSum(b, block) != binary.LittleEndian.Uint32(sums) {
			bad = append(bad, b)
		}
		b, sums = b+1, sums[sumBytes:]
	}
	return bad, nil
}

// nextData returns the first block in [b, end) whose checksum is not that of zeroes, or end.
func (s *sumFile) nextData(b, end uint64) (uint64, error) {
	var page [BlockBytes]byte
	for b < end {
		next, err := s.f.NextData(sumOffset(b))
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return 0, fmt.Errorf("checksums: %w", err)
		}
		if b = uint64(next-sumsStart) / sumBytes; b >= end {
			break
		}

		sums := page[:min(end-b, BlockBytes/sumBytes)*sumBytes]
		if _, err := s.f.ReadAt(sums, sumOffset(b)); err != nil {
			return 0, fmt.Errorf("checksums: %w", err)
		}
		if i := slices.IndexFunc(sums, func(c byte) bool { return c != 0 }); i >= 0 {
			return b + uint64(i/sumBytes), nil
		}

		b += uint64(len(sums) / sumBytes)
	}

	return end, nil
}
