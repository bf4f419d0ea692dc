package chain

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
)

// The first byte of an encoded commit. Version 2 has, after each volume, a byte that is 1 when the
// volume is partial; a commit without such a volume has version 1, so that older nodes read it.
// Version 3 is for a commit with keyed leaves. The key precedes the volumes, and the byte after each
// volume has flags.
const (
	commitVersion        = 1
	commitVersionPartial = 2
	commitVersionKeyed   = 3
)

// The flags of a volume.
const (
	flagPartial  = 1 << iota
	flagBoundary // not all leaves are keyed, and the boundary follows
)

// Encode returns the canonical encoding: a version byte, then the fields in the order of the
// struct. IDs and digests are raw bytes, numbers are varints of encoding/binary, strings and lists
// are preceded by their length.
func (c *Commit) Encode() []byte {
	b := make([]byte, 0, 160+len(c.Packs)*37+len(c.Volumes)*128)
	version, key := byte(commitVersion), c.Key()
	if !key.IsZero() {
		version = commitVersionKeyed
	} else if c.partial() {
		version = commitVersionPartial
	}

	b = append(b, version)
	b = append(b, c.Group.UUID[:]...)
	b = append(b, c.Timeline.UUID[:]...)
	b = appendPoint(b, c.Previous)
	b = binary.AppendUvarint(b, uint64(c.First))
	b = binary.AppendUvarint(b, uint64(c.End))
	b = binary.AppendVarint(b, c.Time)
	b = appendString(b, c.Name)
	b = binary.AppendUvarint(b, uint64(len(c.Packs)))
	for _, p := range c.Packs {
		b = append(b, p.ID[:]...)
		b = binary.AppendUvarint(b, uint64(p.Size))
	}

	b = binary.AppendUvarint(b, uint64(len(c.Volumes)))
	b = append(b, key.Bytes()...)
	for _, v := range c.Volumes {
		b = appendFlags(appendVolumeState(b, v), version, v)
	}

	return b
}

func appendFlags(b []byte, version byte, v VolumeState) []byte {
	var flags byte
	if v.Partial {
		flags = flagPartial
	}

	switch {
	case version == commitVersion:
		return b
	case version == commitVersionPartial || v.Scheme.Keyed():
		return append(b, flags)
	}
	return binary.AppendUvarint(append(b, flags|flagBoundary), uint64(v.Scheme.Boundary))
}

func appendVolumeState(b []byte, v VolumeState) []byte {
	b = append(b, v.Volume.UUID[:]...)
	b = appendString(b, v.Name)
	b = binary.AppendUvarint(b, uint64(v.Size))
	b = binary.AppendUvarint(b, uint64(v.BlockSize))
	state := v.State.Bytes()
	b = append(b, state[:]...)
	for _, n := range v.Counts {
		b = binary.AppendUvarint(b, n.Chunks)
		b = binary.AppendUvarint(b, n.HostBytes)
		b = binary.AppendUvarint(b, n.WireBytes)
		b = binary.AppendUvarint(b, n.ShareBytes)
	}

	return b
}

func appendPoint(b []byte, p ident.Point) []byte {
	if p.IsZero() {
		return append(b, 0)
	}
	b = append(b, 1)
	b = append(b, p.Group.UUID[:]...)
	b = append(b, p.Timeline.UUID[:]...)
	b = binary.AppendUvarint(b, uint64(p.End))
	return append(b, p.Digest[:]...)
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// DecodeCommit is the inverse of Encode. It returns ErrBadCommit unless b is the canonical encoding
// of a valid commit, so that equal digests mean equal commits. The result does not alias b.
func DecodeCommit(b []byte) (*Commit, error) {
	d := &commitReader{b: b}
	version := d.bytes(1)[0]
	c := &Commit{}
	d.header(version, c)

	n := d.count(MaxVolumes, 16)
	var key leaf.Key
	if version == commitVersionKeyed {
		key, _ = leaf.KeyOf(d.bytes(leaf.KeyBytes)) // it has the right size
	}

	for c.Volumes = slices.Grow(c.Volumes, n); n > 0 && d.err == nil; n-- {
		v := d.volumeState()
		partial, boundary := d.flags(version)
		v.Partial, v.Scheme = partial, key.Below(boundary)
		c.Volumes = append(c.Volumes, v)
	}

	if d.err != nil {
		return nil, d.err
	}
	if err := c.valid(); err != nil {
		return nil, err
	}
	if !bytes.Equal(c.Encode(), b) {
		return nil, fmt.Errorf("%w: encoding is not canonical", ErrBadCommit)
	}
	return c, nil
}

// commitReader consumes fields from b. After the first error it returns zero values.
type commitReader struct {
	b   []byte
	err error
}

func (d *commitReader) fail(what string) {
	if d.err == nil {
		d.err = fmt.Errorf("%w: %s with %d bytes left", ErrBadCommit, what, len(d.b))
	}
}

func (d *commitReader) bytes(n int) []byte {
	if d.err != nil || len(d.b) < n {
		d.fail("cut off")
		return make([]byte, n)
	}
	v := d.b[:n]
	d.b = d.b[n:]
	return v
}

func (d *commitReader) uvarint() uint64 {
	v, n := binary.Uvarint(d.b)
	if d.err != nil || n <= 0 {
		d.fail("bad number")
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *commitReader) varint() int64 {
	v, n := binary.Varint(d.b)
	if d.err != nil || n <= 0 {
		d.fail("bad number")
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *commitReader) below(limit uint64) uint64 {
	v := d.uvarint()
	if v >= limit {
		d.fail("number too large")
		return 0
	}
	return v
}

// count reads the length of a list whose items have at least itemBytes each.
func (d *commitReader) count(limit, itemBytes int) int {
	n := d.below(uint64(limit) + 1)
	if n*uint64(itemBytes) > uint64(len(d.b)) {
		d.fail("list longer than the commit")
		return 0
	}
	return int(n)
}

func (d *commitReader) string() string { return string(d.bytes(int(d.below(MaxNameSize + 1)))) }

func (d *commitReader) point() ident.Point {
	var p ident.Point
	switch d.bytes(1)[0] {
	case 0:
		return p
	case 1:
	default:
		d.fail("bad point")
	}

	copy(p.Group.UUID[:], d.bytes(16))
	copy(p.Timeline.UUID[:], d.bytes(16))
	p.End = ident.Seq(d.uvarint())
	copy(p.Digest[:], d.bytes(len(p.Digest)))
	return p
}

// header reads the fields between the version and the number of volumes.
func (d *commitReader) header(version byte, c *Commit) {
	if d.err == nil && (version < commitVersion || version > commitVersionKeyed) {
		d.err = fmt.Errorf("%w: version %d, this build reads %d", ErrBadCommit, version, commitVersionKeyed)
	}

	copy(c.Group.UUID[:], d.bytes(16))
	copy(c.Timeline.UUID[:], d.bytes(16))
	c.Previous = d.point()
	c.First = ident.Seq(d.uvarint())
	c.End = ident.Seq(d.uvarint())
	c.Time = d.varint()
	c.Name = d.string()

	for n := d.count(MaxPacks, len(pack.ID{})+1); n > 0 && d.err == nil; n-- {
		var p pack.Ref
		copy(p.ID[:], d.bytes(len(p.ID)))
		p.Size = uint32(d.below(pack.MaxBytes + 1))
		c.Packs = append(c.Packs, p)
	}
}

// flags reads the fields that follow a volume.
func (d *commitReader) flags(version byte) (partial bool, boundary int64) {
	var flags byte
	if version != commitVersion {
		flags = d.bytes(1)[0]
	}

	boundary = leaf.AllBlocks
	if version == commitVersionKeyed && flags&flagBoundary != 0 {
		boundary = int64(d.below(leaf.AllBlocks))
	}
	return flags&flagPartial != 0, boundary
}

// rawEntry returns the bytes of the entry with the given index. The entries of a commit are its key,
// if it has one, and its volumes.
func (d *commitReader) rawEntry(version byte, i int) []byte {
	if version == commitVersionKeyed && i == 0 {
		return d.bytes(leaf.KeyBytes)
	}
	return d.rawVolume(version)
}

// rawVolume returns the bytes of the next volume.
func (d *commitReader) rawVolume(version byte) []byte {
	from := d.b
	d.bytes(16)
	d.bytes(int(d.below(MaxNameSize + 1)))
	d.skipNumbers(2)
	d.bytes(16)
	d.skipNumbers(4 * len(VolumeState{}.Counts))
	d.flags(version)
	return from[:len(from)-len(d.b)]
}

func (d *commitReader) skipNumbers(n int) {
	for i, c := range d.b {
		if n -= int(^c >> 7); n == 0 {
			d.b = d.b[i+1:]
			return
		}
	}
	d.fail("cut off")
}

func (d *commitReader) volumeState() VolumeState {
	var v VolumeState
	copy(v.Volume.UUID[:], d.bytes(16))
	v.Name = d.string()
	v.Size = int64(d.below(1 << 62))
	v.BlockSize = int(d.below(1 << 16))
	v.State = leaf.StateOf([16]byte(d.bytes(16)))

	for i := range v.Counts {
		n := &v.Counts[i]
		n.Chunks, n.HostBytes = d.uvarint(), d.uvarint()
		n.WireBytes, n.ShareBytes = d.uvarint(), d.uvarint()
	}

	return v
}
