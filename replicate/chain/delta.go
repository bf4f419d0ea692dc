package chain

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"iter"

	"github.com/weirstor/weir/replicate/pack"
)

// A commit lists every volume of its group, and its digest covers them all. Where the commit before it is at hand, it travels and is
// kept as a delta: without the volumes that read there as they do here. docs/format-meta.md specifies both.
const (
	deltaFlag = 0x80 // in the version byte
	deltaFrom = 512  // bytes; a shorter commit stays whole
)

// IsDelta tells a delta from the canonical encoding of a commit.
func IsDelta[T string | []byte](b T) bool { return len(b) > 0 && b[0]&deltaFlag != 0 }

// Delta returns the encoded commit whole without what it has in common with before, another one; whole itself where that saves nothing.
func Delta(whole, before []byte) []byte {
	if len(whole) < deltaFrom {
		return whole
	}
	var now, then table
	if now.add(whole) != nil || then.add(before) != nil {
		return whole
	}
	for i := range min(len(now.volumes), len(then.volumes)) {
		if bytes.Equal(now.volumes[i], then.volumes[i]) {
			now.volumes[i] = nil
			now.missing++
		}
	}
	if delta := now.encode(); len(delta) < len(whole) {
		return delta
	}
	return whole
}

// Expand fills in what a delta leaves out from what went before it, newest first, deltas or not, and reads no further than it must. If
// those do not tell of every volume, the result is a delta against what went before them. ErrBadCommit.
func Expand(delta []byte, before iter.Seq[[]byte]) ([]byte, error) {
	if !IsDelta(delta) {
		return delta, nil
	}
	var t table
	if err := t.add(delta); err != nil {
		return nil, err
	}
	for b := range before {
		if err := t.add(b); err != nil {
			return nil, err
		}
		if t.missing == 0 || !IsDelta(b) {
			break
		}
	}
	return t.encode(), nil
}

// table is an encoded commit, cut into its volumes.
type table struct {
	header  []byte   // up to and with the number of volumes
	volumes [][]byte // nil: left out
	missing int
}

// add takes the volumes of a commit or delta that the table lacks. The first one gives the header.
func (t *table) add(b []byte) error {
	d := &commitReader{b: b}
	version := d.bytes(1)[0] &^ deltaFlag
	d.header(version, &Commit{})
	count := int(d.below(MaxVolumes + 1))
	if t.header == nil {
		t.header, t.volumes, t.missing = b[:len(b)-len(d.b)], make([][]byte, count), count
	}
	for i := 0; len(d.b) > 0 && d.err == nil; i++ {
		if IsDelta(b) {
			i += int(d.below(MaxVolumes))
		}
		if i >= count {
			return fmt.Errorf("%w: volume %d of %d", ErrBadCommit, i+1, count)
		}
		if v := d.rawVolume(version); i < len(t.volumes) && t.volumes[i] == nil {
			t.volumes[i] = v
			t.missing--
		}
	}
	return d.err
}

func (t *table) encode() []byte {
	size := len(t.header)
	for _, v := range t.volumes {
		size += len(v) + 1
	}
	b := append(make([]byte, 0, size), t.header...)
	if b[0] &^= deltaFlag; t.missing > 0 {
		b[0] |= deltaFlag
	}
	next := 0
	for i, v := range t.volumes {
		if v != nil && t.missing > 0 {
			b, next = binary.AppendUvarint(b, uint64(i-next)), i+1
		}
		b = append(b, v...)
	}
	return b
}

// Packs returns the packs that a commit or a delta names, without a look at its volumes. ErrBadCommit.
func Packs(b []byte) ([]pack.Ref, error) {
	var c Commit
	d := &commitReader{b: b}
	d.header(d.bytes(1)[0]&^deltaFlag, &c)
	return c.Packs, d.err
}
