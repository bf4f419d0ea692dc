package chain

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"iter"

	"github.com/weirstor/weir/replicate/pack"
)

// A commit lists every volume of its group, and its digest covers them all. When the previous
// commit is available, a commit is sent and stored as a delta, which omits the key and the volumes that
// are identical in both. docs/dev/formats/meta.md specifies both encodings.
const (
	deltaFlag = 0x80 // in the version byte
	deltaFrom = 512  // bytes; a shorter commit is encoded as a delta only to omit its key
)

// IsDelta reports whether b is a delta rather than the canonical encoding of a commit.
func IsDelta[T string | []byte](b T) bool { return len(b) > 0 && b[0]&deltaFlag != 0 }

// Delta encodes whole as a delta against before; both are encoded commits. It returns whole if the
// delta would not be smaller.
func Delta(whole, before []byte) []byte {
	if len(whole) < deltaFrom && !bytes.HasPrefix(whole, []byte{commitVersionKeyed}) {
		return whole
	}

	var now, then table
	if now.add(whole) != nil || then.add(before) != nil {
		return whole
	}

	for i := range min(len(now.entries), len(then.entries)) {
		if bytes.Equal(now.entries[i], then.entries[i]) {
			now.entries[i] = nil
			now.missing++
		}
	}

	if delta := now.encode(); len(delta) < len(whole) {
		return delta
	}
	return whole
}

// Expand fills in the volumes that delta omits. before yields the preceding commits, newest first,
// as deltas or in full; Expand reads only as many as it needs. If volumes are still missing
// afterwards, the result is a delta against the commit that precedes all of them. Malformed input
// yields ErrBadCommit.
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

// table is an encoded commit, split into its header and its entries.
type table struct {
	header  []byte   // up to and including the number of volumes
	entries [][]byte // nil: left out
	missing int
}

// add fills in the entries that the table lacks from the commit or delta b. The first call also
// sets the header.
func (t *table) add(b []byte) error {
	d := &commitReader{b: b}
	version := d.bytes(1)[0] &^ deltaFlag
	d.header(version, &Commit{})

	count := int(d.below(MaxVolumes + 1))
	if version == commitVersionKeyed {
		count++
	}

	if t.header == nil {
		t.header = b[:len(b)-len(d.b)]
		t.entries = make([][]byte, count)
		t.missing = count
	}

	for i := 0; len(d.b) > 0 && d.err == nil; i++ {
		if IsDelta(b) {
			i += int(d.below(MaxVolumes + 1))
		}
		if i >= count {
			return fmt.Errorf("%w: entry %d of %d", ErrBadCommit, i+1, count)
		}
		if v := d.rawEntry(version, i); i < len(t.entries) && t.entries[i] == nil {
			t.entries[i] = v
			t.missing--
		}
	}

	return d.err
}

func (t *table) encode() []byte {
	size := len(t.header)
	for _, v := range t.entries {
		size += len(v) + 1
	}

	b := append(make([]byte, 0, size), t.header...)
	if b[0] &^= deltaFlag; t.missing > 0 {
		b[0] |= deltaFlag
	}

	next := 0
	for i, v := range t.entries {
		if v != nil && t.missing > 0 {
			b, next = binary.AppendUvarint(b, uint64(i-next)), i+1
		}
		b = append(b, v...)
	}

	return b
}

// Packs returns the packs listed in an encoded commit or delta, without parsing the volumes.
// Malformed input yields ErrBadCommit.
func Packs(b []byte) ([]pack.Ref, error) {
	var c Commit
	d := &commitReader{b: b}
	d.header(d.bytes(1)[0]&^deltaFlag, &c)
	return c.Packs, d.err
}
