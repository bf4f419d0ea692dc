package codec

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/codec/tight"
	"github.com/weirstor/weir/replicate/pack"
)

// An epoch that fits in one small frame is sent as a short pack. Its columns are compressed with
// package tight, volumes are referenced by their number in the commit, and base digests are
// truncated to four bytes. The result digests and the state hashes in the commit keep their full
// length.
const (
	kindHead     = numColumns     // kind of the tight run that holds the header: volumes, segments, column lengths
	kindHeadSize = numColumns + 1 // kind of the run that holds the header's length

	shortRaw        = 64 << 10 // maximum bytes of raw literals in a short pack
	shortHead       = 255
	shortBaseDigest = 4
)

// inOrder returns the volumes sorted by ID, the order in which short packs number them.
func inOrder(volumes []ident.VolumeID) []ident.VolumeID {
	return slices.SortedFunc(slices.Values(volumes), func(a, b ident.VolumeID) int { return bytes.Compare(a.UUID[:], b.UUID[:]) })
}

// shortened returns the segments column with truncated base digests.
func shortened(segments []byte) (out []byte) {
	for len(segments) > 0 {
		_, a := binary.Uvarint(segments)
		_, b := binary.Uvarint(segments[a:])
		out = append(out, segments[:a+b+shortBaseDigest]...)
		out = append(out, segments[a+b+digestBytes:][:digestBytes]...)
		segments = segments[a+b+2*digestBytes:]
	}
	return out
}

// appendShort closes the frame and appends it to dst as the payload of a short pack. volumes lists
// the group's volumes, sorted by inOrder. It returns the encoded size of each column, and false if
// the frame is too large.
func (w *frameWriter) appendShort(dst []byte, volumes []ident.VolumeID) (out []byte, size [numColumns]int, ok bool) {
	w.closeSegment()
	cols := w.cols
	cols[colSegments], cols[colRaw] = shortened(cols[colSegments]), nil

	head := binary.AppendUvarint(nil, uint64(len(w.fresh)))
	for _, v := range w.fresh {
		head = binary.AppendUvarint(head, uint64(slices.Index(volumes, v)))
	}

	head = binary.AppendUvarint(head, uint64(w.segments))
	total := 1
	for _, c := range cols[:colRaw] {
		head = binary.AppendUvarint(head, uint64(len(c)))
		total += len(c)
	}

	raw := w.cols[colRaw]
	if len(head) > shortHead || total+len(head) > tight.BytesMax || len(raw) > shortRaw {
		return dst, size, false
	}

	dst = append(binary.AppendUvarint(dst, uint64(len(raw))), raw...)
	size[colRaw] = len(raw)
	t := tight.NewWriter(dst)
	t.Write(kindHeadSize, []byte{byte(len(head))})
	t.Write(kindHead, head)

	for i, c := range cols[:colRaw] {
		at := t.Len()
		t.Write(i, c)
		size[i] = t.Len() - at
	}

	return t.Finish(), size, true
}

// openShort is like open for the payload of a short pack. volumes lists the group's volumes, sorted
// by inOrder.
func (r *frameReader) openShort(payload []byte, volumes, table []ident.VolumeID) ([]ident.VolumeID, error) {
	n, b, err := takeUvarint(payload)
	if err != nil {
		return table, err
	}

	raw, b, err := take(b, n)
	if err != nil {
		return table, fmt.Errorf("raw literals: %w", err)
	}

	t := tight.NewReader(b)
	table, err = r.readShort(t, volumes, table)
	if closeErr := t.Close(); err == nil && closeErr != nil {
		err = corrupt("%v", closeErr)
	}

	r.cols[colRaw], r.recent, r.baseDigest = raw, recent{}, shortBaseDigest
	return table, err
}

// readShort reads the header and the columns from t.
func (r *frameReader) readShort(t *tight.Reader, volumes, table []ident.VolumeID) ([]ident.VolumeID, error) {
	var size [1]byte
	if err := t.Read(kindHeadSize, size[:]); err != nil {
		return table, corrupt("%v", err)
	}

	head := make([]byte, size[0])
	if err := t.Read(kindHead, head); err != nil {
		return table, corrupt("%v", err)
	}

	var err error
	next := func() (v uint64) {
		if err == nil {
			v, head, err = takeUvarint(head)
		}
		return v
	}

	for n := next(); n > 0 && err == nil; n-- {
		if v := next(); v < uint64(len(volumes)) && len(table) < MaxVolumes {
			table = append(table, volumes[v])
		} else if err == nil {
			err = corrupt("volume %d of %d", v, len(volumes))
		}
	}

	r.segments = next()

	for i := range colRaw {
		n := next()
		if err == nil && n > tight.BytesMax {
			err = corrupt("column %d of %d bytes", i, n)
		}
		if err != nil {
			return table, err
		}
		r.cols[i] = make([]byte, n)
		if err := t.Read(i, r.cols[i]); err != nil {
			return table, corrupt("%v", err)
		}
	}

	if len(head) > 0 {
		err = corrupt("%d bytes after the head", len(head))
	}
	return table, err
}

// closeShort finishes the epoch as a short pack if the open frame is the whole epoch and fits in
// one.
func (j *job) closeShort() (done bool, err error) {
	if j.staged() { // a short pack numbers the commit's volumes, which are not those of changes
		return false, nil
	}
	if j.piece.from != (position{}) { // other packs precede it
		return false, nil
	}
	if j.enc.frameType < shortFrameType || j.frame.empty() || len(j.open) > 0 || len(j.packs) > 0 || len(j.pieces) > 1 || j.dedup.bytes > 0 {
		return false, nil
	}

	b, size, ok := j.frame.appendShort(pack.AppendShort(j.open, j.enc.frameType), j.verify.volumes)
	if !ok {
		return false, nil
	}

	j.open = b
	j.verify.known = j.frame.known
	if err := j.verify.shortFrame(context.Background(), b[pack.ShortHeadBytes:]); err != nil {
		return false, fmt.Errorf("the encoded data does not decode to the original: %w", err)
	}

	j.recordFrameCost(size, len(b))
	j.packs = []pack.Pack{{Ref: refOf(b), Bytes: bytes.Clone(b)}}
	return true, nil
}
