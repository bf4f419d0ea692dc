package codec

import (
	"encoding/binary"
	"sort"
	"strings"

	"github.com/weirstor/weir/target/crc32c"
)

// Layout of a 256-byte ext4 inode (struct ext4_inode). Its CRC-32C is stored in two halves, which
// count as zeroes when the CRC is computed.
const (
	extInodeBytes = 256
	extSumLow     = 0x7c
	extSumHigh    = 0x82
	extBody       = 0x40 // an offset within the extent or block list, which seldom changes

	extInodesMin = 2    // minimum number of inodes that is worth a token
	extGapMax    = 4096 // maximum unchanged bytes between two inodes of one run
)

// sumOf reads the checksum of an inode.
func sumOf(b []byte) uint32 {
	return uint32(binary.LittleEndian.Uint16(b[extSumLow:])) | uint32(binary.LittleEndian.Uint16(b[extSumHigh:]))<<16
}

func putSum(b []byte, sum uint32) {
	binary.LittleEndian.PutUint16(b[extSumLow:], uint16(sum))
	binary.LittleEndian.PutUint16(b[extSumHigh:], uint16(sum>>16))
}

// sumChange returns the XOR of the correct checksums of the inodes b and before, ignoring their
// checksum fields. Because a CRC is linear, this needs neither the inode number nor the file
// system's seed, with which both checksums start.
func sumChange(b, before []byte) uint32 {
	var diff [extInodeBytes]byte
	for i := range diff {
		diff[i] = b[i] ^ before[i]
	}
	putSum(diff[:], 0)
	return ^crc32c.Update(^uint32(0), diff[:])
}

// convertSums converts the checksums of the inodes in b to their wire form, or back. It XORs each
// with its sumChange, so the wire form of a correct checksum equals the old checksum in before.
func convertSums(b, before []byte) {
	for ; len(b) >= extInodeBytes; b, before = b[extInodeBytes:], before[extInodeBytes:] {
		putSum(b, sumOf(b)^sumChange(b, before))
	}
}

// writesSums reports whether the volume's inodes may use the ext4 inode encoding, which leaves out
// checksums. That encoding can refer only to the volume that is written.
func (fm *fsMatcher) writesSums(c *VolumeChange) bool {
	return fm.frameType >= extInodeFrameType && c.Old != nil && c.Staging == nil && strings.Contains(c.Map.FileSystem(), "ext4")
}

// extInodes improves the matches for the chunk [a, b) of w. It replaces the matches for runs of
// modified ext4 inodes with opInner matches that leave out the checksums.
func (fm *fsMatcher) extInodes(i int, w *window, a, b int, matches []match) []match {
	c := &fm.changes[i]
	if !fm.writesSums(c) {
		return matches
	}

	var out []match
	var run extRun
	for p := (a + extInodeBytes - 1) &^ (extInodeBytes - 1); p+extInodeBytes <= b; p += extInodeBytes {
		disp, ok := sumSource(matches, p, w.volume)
		if !ok || w.off+int64(p)+disp < 0 { // the copy may begin in the middle of the inode
			continue
		}

		var before [extInodeBytes]byte
		now := w.new[p : p+extInodeBytes]
		if readView(c.Old, before[:], c.Volume, w.off+int64(p)+disp) != nil || sumOf(now)^sumChange(now, before[:]) != sumOf(before[:]) {
			continue
		}

		if !run.continues(c, w, p, disp) {
			out = run.appendTo(out, c, w)
			run = extRun{at: p, disp: disp}
		}

		run.end, run.inodes = p+extInodeBytes, run.inodes+1
	}

	if out = run.appendTo(out, c, w); len(out) == 0 {
		return matches
	}
	return overlay(matches, out)
}

// sumSource returns the displacement of the old version of the inode at p. ok is true if the
// checksum needs a literal and the inode's body is copied from the same volume.
func sumSource(matches []match, p, volume int) (disp int64, ok bool) {
	at := func(p int) *match {
		k := sort.Search(len(matches), func(k int) bool { return matches[k].at+matches[k].n > p })
		if k == len(matches) || matches[k].at > p {
			return nil
		}
		return &matches[k]
	}

	if at(p+extSumLow) != nil && at(p+extSumHigh) != nil {
		return 0, false
	}

	switch m := at(p + extBody); {
	case m == nil:
		return 0, false
	case m.op == opSelf:
		return 0, true
	default:
		return m.from.disp, m.op == opNear && m.from.volume == volume
	}
}

// extRun is a run of inodes whose old versions all have the same displacement.
type extRun struct {
	at, end int
	inodes  int
	disp    int64
}

// continues reports whether the inode at p continues the run, which requires the bytes in between
// to be unchanged.
func (r *extRun) continues(c *VolumeChange, w *window, p int, disp int64) bool {
	if r.inodes == 0 || disp != r.disp || p-r.end > extGapMax {
		return false
	}
	gap := make([]byte, p-r.end)
	return readView(c.Old, gap, c.Volume, w.off+int64(r.end)+disp) == nil && matchForward(gap, w.new[r.end:p]) == len(gap)
}

// appendTo appends the run to out as a match, if it has enough inodes.
func (r *extRun) appendTo(out []match, c *VolumeChange, w *window) []match {
	if r.inodes < extInodesMin {
		return out
	}

	before := make([]byte, r.end-r.at)
	if readView(c.Old, before, c.Volume, w.off+int64(r.at)+r.disp) != nil {
		return out
	}

	from := origin{w.volume, r.disp}
	z := &inner{kind: innerExtInodes, from: from, content: append([]byte(nil), w.new[r.at:r.end]...)}
	convertSums(z.content, before)
	z.matches = runs(nil, z.content, before, 0, w.volume, r.disp, itemRunMin)
	return append(out, match{at: r.at, n: r.end - r.at, op: opInner, inner: z})
}

// extInodes decodes size bytes of ext4 inodes from inner tokens into out.
func (d *decoder) extInodes(out []byte, size uint64, off, stream int64) (used uint64, err error) {
	p, err := d.frame.source(token{op: opNear}, d.volume)
	if err != nil {
		return 0, err
	}

	from := off + p.disp
	if size != uint64(len(out)) || size%extInodeBytes != 0 || size > MaxInnerBytes || from < 0 || from > MaxOffset {
		return 0, corrupt("%d bytes of inodes from %d, those before them at %d", len(out), size, from)
	}
	if used, err = d.innerTokens(int(size), off, stream); err != nil {
		return 0, err
	}

	copy(out, d.inner.content)
	d.sources = append(d.sources, sourceRange{d.volume, from, int64(size)})
	if err := d.copyOld(d.volume, d.inner.content, from); err != nil {
		return 0, err
	}

	convertSums(out, d.inner.content)
	return used, nil
}
