package meta

import (
	"bytes"
	"encoding/binary"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
)

// point is one recovery point. A deleted point stays in the tree, hidden, until it is released,
// because later points are decoded against it.
type point struct {
	end      ident.Seq
	number   uint64
	time     int64
	commit   string // chain.Commit: its canonical encoding, or a delta
	timeline uint32 // index into the group's timelines
	hidden   bool
}

// packedPoint is the compact in-memory form of a point. A group may have a million of them. The
// layout of data is:
//
//	uvarint   number
//	byte      formWhole, or for the short form the commit's version
//	svarint   time; in the short form, relative to the commit's time
//	          formWhole: the commit or delta
//	          short form: the commit without its first commitHeadBytes, which follow from group and timeline
type packedPoint struct {
	end      ident.Seq
	data     string
	timeline uint32
	hidden   bool
}

const (
	formWhole = 0

	shortBelow = 4096 // bytes; a longer commit would save little, and be copied whenever its time is read
)

// commitHeadBytes is the length of the prefix of an encoded chain.Commit that builds on a point of
// its own timeline: a version byte, the group, the timeline, the byte 1, and the group and timeline
// of the previous point.
const commitHeadBytes = 1 + 16 + 16 + 1 + 16 + 16

func packedLess(a, b packedPoint) bool {
	if a.timeline != b.timeline {
		return a.timeline < b.timeline
	}
	return a.end < b.end
}

// commitHead returns that prefix for a commit of this group on timeline t, in the given encoding
// version.
func (ps *Points) commitHead(version byte, t uint32) []byte {
	id, tl := ps.id.UUID, ps.timelines[t].id.UUID
	b := append(make([]byte, 0, commitHeadBytes), version)
	b = append(append(b, id[:]...), tl[:]...)
	return append(append(append(b, 1), id[:]...), tl[:]...)
}

// pack converts p to its stored form. It uses formWhole if the commit could not be rebuilt from
// the short form.
func (ps *Points) pack(p point) packedPoint {
	s := packedPoint{end: p.end, timeline: p.timeline, hidden: p.hidden}
	form, time, commit := byte(formWhole), p.time, p.commit
	at, ok := commitTime(commit)
	short := ok && len(commit) < shortBelow && commit[0] != formWhole && !chain.IsDelta(commit)
	if short && bytes.Equal(ps.commitHead(commit[0], p.timeline), []byte(commit[:commitHeadBytes])) {
		form, time, commit = commit[0], time-at, commit[commitHeadBytes:]
	}
	s.data = string(binary.AppendVarint(append(binary.AppendUvarint(nil, p.number), form), time)) + commit
	return s
}

// unpack is the reverse of pack.
func (ps *Points) unpack(s packedPoint) point {
	p, form := s.fields()
	if form != formWhole {
		p.commit = string(ps.commitHead(form, s.timeline)) + p.commit
		at, _ := commitTime(p.commit)
		p.time += at
	}
	return p
}

// fields parses s.data.
func (s packedPoint) fields() (p point, form byte) {
	p = point{end: s.end, timeline: s.timeline, hidden: s.hidden}
	b := []byte(s.data[:min(len(s.data), 2*binary.MaxVarintLen64+1)])
	number, n := binary.Uvarint(b)
	time, m := binary.Varint(b[n+1:])
	p.number, p.time, p.commit = number, time, s.data[n+1+m:]
	return p, b[n]
}

func (s packedPoint) delta() bool {
	p, form := s.fields()
	return form == formWhole && chain.IsDelta(p.commit)
}

// number decodes only the point's number.
func (s packedPoint) number() uint64 {
	var n uint64
	for i := 0; ; i++ {
		c := s.data[i]
		n |= uint64(c&0x7f) << (7 * i)
		if c < 0x80 {
			return n
		}
	}
}

// commitTime reads the time from an encoded commit that starts with a commitHead. The time comes
// after the previous point's end and digest and the commit's own First and End. ok is false if the
// commit is too short.
func commitTime(commit string) (at int64, ok bool) {
	if len(commit) < commitHeadBytes {
		return 0, false
	}

	b := []byte(commit[commitHeadBytes:min(len(commit), commitHeadBytes+len(ident.Digest{})+4*binary.MaxVarintLen64)])
	for i := range 3 {
		_, size := binary.Uvarint(b)
		if size <= 0 {
			return 0, false
		}
		b = b[size:]
		if i == 0 {
			if len(b) < len(ident.Digest{}) {
				return 0, false
			}
			b = b[len(ident.Digest{}):]
		}
	}

	at, size := binary.Varint(b)
	return at, size > 0
}
