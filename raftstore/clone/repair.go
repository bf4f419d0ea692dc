package clone

import (
	"encoding/binary"
	"time"
)

// repairPause is the time for which no repair is tried after the base could not be read. The point
// of a filled clone may be deleted, and a read of it then takes long to fail.
const repairPause = time.Minute

// repairLocked rewrites those of the damaged blocks whose checksum shows that they had the base's
// content, and returns the others. p holds the blocks from b on, and gets the repaired content too.
// The caller holds the stripes of the blocks. The write needs no sync: if it is lost, the block is
// damaged as before.
//
// A block that a host has changed is never repaired. If the disk has lost the write of its
// checksum, the data is the only good copy.
func (o *overlay) repairLocked(b uint64, p []byte, bad []uint64) (left []uint64) {
	if time.Since(time.Unix(0, o.check.baseFailed.Load())) < repairPause {
		return bad
	}

	start, _ := o.blockRange(bad[0])
	end, n := o.blockRange(bad[len(bad)-1])
	original := make([]byte, end+int64(n)-start)
	if o.base.ReadAt(original, start) != nil {
		o.check.baseFailed.Store(time.Now().UnixNano())
		return bad
	}

	for _, at := range bad {
		off, n := o.blockRange(at)
		content := original[off-start:][:n]
		if o.check.hostWrote(at) || !o.check.sums.proves(at, content) {
			left = append(left, at)
		} else if _, err := o.data.WriteAt(content, off); err != nil {
			left = append(left, at)
		} else {
			copy(p[(at-b)*BlockBytes:], content)
			o.check.overwritten(at, 1)
		}
	}

	return left
}

// proves reports whether the stored checksum shows that block b has the content p. That of zeroes
// does not, because a damaged checksum is often zero too.
func (s *sumFile) proves(b uint64, p []byte) bool {
	var stored [sumBytes]byte
	_, err := s.f.ReadAt(stored[:], sumOffset(b))
	sum := blockSum(b, p)
	return err == nil && sum != 0 && sum == binary.LittleEndian.Uint32(stored[:])
}
