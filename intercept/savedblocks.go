package intercept

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/crc32c"
)

// savedBlocks preserves the content of a file that is being overwritten. It consists of a sparse
// file with the old blocks at their offsets, and two copies of the list of their ranges.
// docs/dev/formats/failback.md specifies them. The blocks have no checksums here, because their
// readers verify them against leaves. It is safe for concurrent use.
type savedBlocks struct {
	fs     vfs.FS
	stem   string   // the path of the files, without their suffixes
	origin vfs.File // the file that is overwritten
	damage error    // if set, the old content is lost, and no further blocks are saved

	mu     sync.RWMutex
	data   vfs.File
	lists  [2]vfs.File
	header savedHeader
	blocks roaring64.Bitmap
}

// savedHeader is the start of the list.
type savedHeader struct {
	size   int64  // of the origin, before it was changed
	ranges int64  // the number of valid ranges in the list
	sum    uint32 // of those ranges
}

const (
	savedPrefix      = "saved-"
	savedMagic       = "WEIRSAV1"
	savedHeaderBytes = 32
	savedRangesStart = 4096 // the header has a page of its own, because it is overwritten
	savedRangeBytes  = 12
	savedRunBlocks   = 256 // the length of the longest range
)

var savedListSuffixes = [2]string{".list", ".backup"}

var errSavedList = errors.New("the list of saved blocks is invalid")

func (h savedHeader) encode() []byte {
	b := binary.LittleEndian.AppendUint64([]byte(savedMagic), uint64(h.size))
	b = binary.LittleEndian.AppendUint64(b, uint64(h.ranges))
	b = binary.LittleEndian.AppendUint32(b, h.sum)
	return binary.LittleEndian.AppendUint32(b, crc32c.Sum(b))
}

// decodeSavedList adds the listed blocks to blocks.
func decodeSavedList(list io.ReaderAt, blocks *roaring64.Bitmap) (savedHeader, error) {
	le := binary.LittleEndian
	b := make([]byte, savedHeaderBytes)
	if err := readFull(list, b, 0); err != nil {
		return savedHeader{}, err
	}

	h := savedHeader{size: int64(le.Uint64(b[8:])), ranges: int64(le.Uint64(b[16:])), sum: le.Uint32(b[24:])}
	if !bytes.Equal(b, h.encode()) || h.size < 0 || h.ranges < 0 {
		return h, errSavedList
	}

	entries := bufio.NewReader(io.NewSectionReader(list, savedRangesStart, math.MaxInt64-savedRangesStart))
	entry := make([]byte, savedRangeBytes)
	var sum uint32
	for range h.ranges {
		if _, err := io.ReadFull(entries, entry); err != nil {
			return h, fmt.Errorf("%w: %w", errSavedList, err)
		}
		first, count := le.Uint64(entry), uint64(le.Uint32(entry[8:]))
		if count == 0 || count > savedRunBlocks || first > uint64(h.size/leaf.BlockSize) {
			return h, errSavedList
		}
		blocks.AddRange(first, first+count)
		sum = crc32c.Update(sum, entry)
	}

	if sum != h.sum {
		return h, errSavedList
	}
	return h, nil
}

// openSavedBlocks returns nil if none of the files exists. It replaces those that are lost. The
// loss of both lists is not an error, because the overwriting can continue without them.
func openSavedBlocks(fsys vfs.FS, stem string, origin vfs.File) (*savedBlocks, error) {
	s := &savedBlocks{fs: fsys, stem: stem, origin: origin}
	_, err := fsys.Stat(stem + rawSuffix)
	exists := err == nil
	best := -1
	var valid [2]*savedHeader
	for i := range s.lists {
		var blocks roaring64.Bitmap
		h, err := s.openList(i, &blocks)
		exists = exists || !errors.Is(err, fs.ErrNotExist)

		switch {
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, errSavedList), unreadable(err):
			continue
		case err != nil:
			s.close()
			return nil, err
		case best < 0 || h.ranges > s.header.ranges:
			best = i
			s.header, s.blocks = h, blocks
		}

		valid[i] = &h
	}

	if !exists {
		return nil, nil
	}

	if best < 0 {
		s.damage = fmt.Errorf("both lists of the blocks that a failback has saved in %s are lost: %w", stem+rawSuffix, syscall.EIO)
		return s, nil
	}

	err = s.openData()
	if other := 1 - best; err == nil && (valid[other] == nil || *valid[other] != s.header) {
		err = s.putList(other, io.NewSectionReader(s.lists[best], 0, savedRangesStart+s.header.ranges*savedRangeBytes))
	}

	if err != nil {
		s.close()
		return nil, err
	}

	return s, nil
}

func (s *savedBlocks) openList(i int, blocks *roaring64.Bitmap) (savedHeader, error) {
	f, err := s.fs.Open(s.stem + savedListSuffixes[i])
	if err != nil {
		return savedHeader{}, err
	}
	s.lists[i] = f
	if err := durable.RereadFile(f); err != nil {
		return savedHeader{}, err
	}
	return decodeSavedList(f, blocks)
}

func (s *savedBlocks) putList(i int, content io.Reader) (err error) {
	if s.lists[i] != nil {
		s.lists[i].Close()
	}
	name := s.stem + savedListSuffixes[i]
	s.lists[i], err = durable.Put(s.fs, name, name+newSuffix, func(f vfs.File) error {
		_, err := io.Copy(io.NewOffsetWriter(f, 0), content)
		return err
	})
	return err
}

// openData creates the file if it is missing. Its blocks then do not match their leaves, and are
// repaired like any damaged block.
func (s *savedBlocks) openData() error {
	f, err := s.fs.Open(s.stem + rawSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = s.fs.Create(s.stem + rawSuffix)
	}
	if err != nil {
		return err
	}
	s.data = f
	if err := f.Truncate(s.header.size); err != nil {
		return err
	}
	return s.fs.SyncDir(filepath.Dir(s.stem))
}

// createSavedBlocks durably records the size of origin, with empty lists.
func createSavedBlocks(fsys vfs.FS, stem string, origin vfs.File) (_ *savedBlocks, err error) {
	s := &savedBlocks{fs: fsys, stem: stem, origin: origin}
	s.header.size, err = origin.Size()
	for i := 0; i < len(s.lists) && err == nil; i++ {
		err = s.putList(i, bytes.NewReader(s.header.encode()))
	}

	if err == nil {
		err = s.openData()
	}

	if err != nil {
		s.close()
		return nil, err
	}

	return s, nil
}

// runsOf yields the bytes of a set of blocks below size, in ranges of at most savedRunBlocks.
func runsOf(blocks *roaring64.Bitmap, size int64) iter.Seq[target.Range] {
	return func(yield func(target.Range) bool) {
		for it := blocks.Iterator(); it.HasNext(); {
			first, count := int64(it.Next()), int64(1)
			for count < savedRunBlocks && it.HasNext() && int64(it.PeekNext()) == first+count {
				it.Next()
				count++
			}
			off := first * leaf.BlockSize
			if off >= size || !yield(target.Range{Off: off, Len: min(count*leaf.BlockSize, size-off)}) {
				return
			}
		}
	}
}

// save durably copies those of the blocks that are not saved yet. They may then be overwritten in
// the origin.
func (s *savedBlocks) save(blocks *roaring64.Bitmap) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	missing := roaring64.AndNot(blocks, &s.blocks)
	if s.damage != nil || missing.IsEmpty() {
		return nil
	}

	var entries []byte
	buf := make([]byte, savedRunBlocks*leaf.BlockSize)
	for r := range runsOf(missing, s.header.size) {
		if err := copyBlocks(s.data, s.origin, buf[:r.Len], r.Off); err != nil {
			return err
		}
		entries = binary.LittleEndian.AppendUint64(entries, uint64(r.Off/leaf.BlockSize))
		entries = binary.LittleEndian.AppendUint32(entries, uint32(alignUp(r.Len)/leaf.BlockSize))
	}

	if len(entries) == 0 { // all blocks are beyond the origin's former end
		return nil
	}
	if err := s.data.Datasync(); err != nil {
		return err
	}
	if err := s.writeListsLocked(entries, savedRangesStart+s.header.ranges*savedRangeBytes); err != nil {
		return err
	}

	s.header.ranges += int64(len(entries) / savedRangeBytes)
	s.header.sum = crc32c.Update(s.header.sum, entries)
	if err := s.writeListsLocked(s.header.encode(), 0); err != nil {
		return err // the header may be stored all the same, so the next attempt appends to these entries
	}

	s.blocks.Or(missing)
	return nil
}

func (s *savedBlocks) writeListsLocked(p []byte, off int64) error {
	for _, list := range s.lists {
		if _, err := list.WriteAt(p, off); err != nil {
			return err
		}
		if err := list.Datasync(); err != nil {
			return err
		}
	}
	return nil
}

// copyBlocks copies len(buf) bytes at off. Blocks of zeroes become holes, and unreadable blocks
// become lostBlock.
func copyBlocks(to, from vfs.File, buf []byte, off int64) error {
	block := func(at int) []byte { return buf[at:min(at+leaf.BlockSize, len(buf))] }
	if _, err := from.ReadAt(buf, off); err != nil {
		for at := 0; at < len(buf); at += leaf.BlockSize {
			err := retryRead(func() error {
				_, err := from.ReadAt(block(at), off+int64(at))
				return err
			})
			if unreadable(err) || errors.Is(err, io.EOF) {
				copy(block(at), lostBlock)
			} else if err != nil {
				return err
			}
		}
	}

	for start, end := 0, 0; start < len(buf); start = end {
		zero := leaf.IsZero(block(start))
		for end < len(buf) && leaf.IsZero(block(end)) == zero {
			end += len(block(end))
		}

		var err error
		if zero {
			err = to.Punch(off+int64(start), int64(end-start))
		} else {
			_, err = to.WriteAt(buf[start:end], off+int64(start))
		}

		if err != nil {
			return err
		}
	}

	return nil
}

// read fills p with the old content at off, which is the start of a block.
func (s *savedBlocks) read(p []byte, off int64) error {
	s.mu.RLock()
	defer s.mu.RUnlock()

	if s.damage != nil {
		return s.damage
	}

	inside := max(0, min(int64(len(p)), s.header.size-off))
	clear(p[inside:])
	if err := readFull(s.origin, p[:inside], off); err != nil {
		return err
	}

	for block := range slices.Chunk(p[:inside], leaf.BlockSize) {
		if s.blocks.Contains(uint64(off / leaf.BlockSize)) {
			if _, err := s.data.ReadAt(block, off); err != nil {
				return fmt.Errorf("%s: %v: %w", s.stem+rawSuffix, err, syscall.EIO)
			}
		}
		off += leaf.BlockSize
	}

	return nil
}

// repair durably changes the start of the block at off in the old content, and leaves the origin as
// it is.
func (s *savedBlocks) repair(p []byte, off int64) error {
	if off >= s.header.size {
		return fmt.Errorf("the file had only %d bytes: %w", s.header.size, ErrBusy)
	}
	if s.damage != nil {
		return s.damage
	}
	if err := s.save(roaring64.BitmapOf(uint64(off / leaf.BlockSize))); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	if _, err := s.data.WriteAt(p, off); err != nil {
		return err
	}
	return s.data.Datasync()
}

// copyBack durably writes the saved blocks to the origin.
func (s *savedBlocks) copyBack(ctx context.Context) error {
	s.mu.RLock()
	defer s.mu.RUnlock()

	if s.damage != nil {
		return s.damage
	}

	buf := make([]byte, savedRunBlocks*leaf.BlockSize)
	for r := range runsOf(&s.blocks, s.header.size) {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := copyBlocks(s.origin, s.data, buf[:r.Len], r.Off); err != nil {
			return err
		}
	}

	return s.origin.Datasync()
}

// remove durably deletes the files after copyBack. The order keeps an interrupted removal from
// looking like damage.
func (s *savedBlocks) remove() error {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.blocks.Clear()
	s.header.ranges, s.header.sum = 0, 0
	if err := s.writeListsLocked(s.header.encode(), 0); err != nil {
		return err
	}

	for _, suffix := range []string{rawSuffix, savedListSuffixes[0], savedListSuffixes[1]} {
		if err := durable.On(s.fs).Remove(s.stem + suffix); err != nil {
			return err
		}
	}

	return nil
}

func (s *savedBlocks) close() {
	for _, f := range []vfs.File{s.data, s.lists[0], s.lists[1]} {
		if f != nil {
			f.Close()
		}
	}
}

// savedAllocation is the origin, in which the saved blocks also count as allocated.
type savedAllocation struct {
	vfs.File
	saved *savedBlocks
}

func (a savedAllocation) NextData(off int64) (int64, error) {
	a.saved.mu.RLock()
	defer a.saved.mu.RUnlock()

	if a.saved.damage != nil {
		return off, nil
	}

	data, err := a.File.NextData(off)
	it := a.saved.blocks.Iterator()
	it.AdvanceIfNeeded(uint64(off / leaf.BlockSize))

	if !it.HasNext() {
		return data, err
	}

	saved := max(off, int64(it.Next())*leaf.BlockSize)
	if errors.Is(err, io.EOF) {
		return saved, nil
	}
	return min(data, saved), err
}

// NextHole must be called with a result of NextData.
func (a savedAllocation) NextHole(off int64) (int64, error) {
	hole, err := a.File.NextHole(off)
	return max(hole, alignUp(off+1)), err
}
