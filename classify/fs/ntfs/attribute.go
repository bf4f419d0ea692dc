package ntfs

import (
	"fmt"

	"github.com/weirstor/weir/classify/fs"
)

// Attribute types.
const (
	attrStandard = 0x10
	attrList     = 0x20
	attrName     = 0x30
	attrVolume   = 0x70
	attrData     = 0x80
	attrRoot     = 0x90
	attrIndex    = 0xa0
	attrBitmap   = 0xb0
	attrReparse  = 0xc0
	attrEnd      = 0xffffffff
)

// maxFileBytes limits the file offset and length of a run, so that their sum still fits in an
// int64.
const maxFileBytes = 1 << 61

// file collects the attributes of a file from its records.
type file struct {
	f       *FileSystem
	fuel    *fs.ReadBudget
	ino     *fs.Inode
	data    stream // the unnamed data stream
	named   stream // the named data streams; used only for their locations
	entries stream // index allocation: of a directory, or of all indexes of a system file
	bitmap  stream
	extra   stream // all attributes except ino's content; used only for their locations
	root    []byte // index root of a directory
	list    []byte // attribute list
	volume  []byte // version and flags; only in the record of $Volume
	parent  uint64 // record number of a parent directory

	elsewhere string // if set, why a reparse point keeps the content outside the data stream
	isLink    bool   // the reparse point stands for another name, as a junction does
}

// stream is the content of an attribute.
type stream struct {
	size    int64
	written int64 // initialized size; later bytes read as zeroes
	flags   uint16
	runs    []fs.Run
	inline  []byte
	broken  bool // a run list is invalid, so a gap in runs need not be a hole
}

// Flags of an attribute.
const (
	flagCompressed = 0x00ff
	flagEncrypted  = 0x4000
	flagSparse     = 0x8000
	flagsKnown     = flagCompressed | flagEncrypted | flagSparse
)

// Reparse tags of files whose content Windows stores outside the data stream, which then reads as
// zeroes (winnt.h).
const (
	tagWOF       = 0x80000017 // compressed by CompactOS into a separate stream
	tagDedup     = 0x80000013 // deduplicated into the volume's chunk store
	tagCloud     = 0x9000001a // stored on a server; the bits in cloudMask can have any value
	cloudMask    = 0x0000f000
	tagSurrogate = 0x20000000 // the bit that all kinds of links have
	tagJunction  = 0xa0000003
	tagSymlink   = 0xa000000c
	tagLXSymlink = 0xa000001d // created by the Windows Subsystem for Linux
)

// reparsed explains why the data stream of a file with this reparse tag is not the file's content.
func reparsed(tag uint32) string {
	switch {
	case tag == tagWOF:
		return "compressed by Windows"
	case tag == tagDedup:
		return "deduplicated by Windows"
	case tag&^cloudMask == tagCloud:
		return "in the cloud"
	case tag == tagSymlink || tag == tagLXSymlink || tag == tagJunction:
		return "a Windows link"
	}
	return fmt.Sprintf("stored elsewhere by Windows (reparse tag %08x)", tag)
}

// describe sets the fields of ino that say whether and how a non-resident stream can be read.
func (s stream) describe(ino *fs.Inode) {
	switch {
	case s.inline != nil:
		return
	case s.flags&flagEncrypted != 0:
		ino.Opaque = "encrypted"
	case s.flags&flagCompressed != 0:
		ino.Opaque = "compressed"
	case s.flags&^flagsKnown != 0:
		ino.Opaque = "stored in an unknown way"
	}

	covered := int64(0)
	for _, r := range s.runs {
		covered += r.Len
	}

	ino.Partial = ino.Partial || s.broken || s.flags&(flagSparse|flagCompressed) == 0 && covered < min(s.size, s.written)
	ino.Unwritten = max(s.size-s.written, 0)
}

// attributes walks the attributes of one record.
func (w *file) attributes(raw []byte) {
	at, end := int(le16(raw, 0x14)), min(int(le32(raw, 0x18)), len(raw))
	for at+24 <= end {
		kind, n := le32(raw, at), int(le32(raw, at+4))
		if kind == attrEnd || n < 24 || n > end-at {
			return
		}
		w.attribute(kind, raw[at:at+n])
		at += n
	}
}

func (w *file) attribute(kind uint32, a []byte) {
	named := a[9] != 0
	if isContent := w.ino.Type == fs.Dir && kind == attrIndex || w.ino.Type == fs.File && kind == attrData && !named; !isContent {
		w.f.content(a, &w.extra)
	}

	switch kind {
	case attrStandard:
		if v := resident(a); len(v) >= 32 {
			w.ino.Modified, w.ino.Accessed = fileTime(le64(v, 8)), fileTime(le64(v, 24))
		}
	case attrName:
		if v := resident(a); len(v) >= 8 {
			w.parent = le64(v, 0) & (1<<48 - 1)
		}
	case attrList:
		var s stream
		w.f.content(a, &s)
		w.list = s.inline
		if w.list == nil {
			w.list = w.f.readAll(s)
		}
	case attrData:
		if named {
			w.f.content(a, &w.named)
		} else {
			w.f.content(a, &w.data)
		}
	case attrReparse:
		w.reparse(a)
	case attrVolume:
		w.volume = resident(a)
	case attrRoot:
		w.root = resident(a)
	case attrIndex:
		w.f.content(a, &w.entries)
	case attrBitmap:
		w.f.content(a, &w.bitmap)
	}
}

// reparse sets w.elsewhere from a reparse point attribute.
func (w *file) reparse(a []byte) {
	var s stream
	w.f.content(a, &s)
	v := s.inline
	if v == nil {
		v = w.f.readAll(s)
	}
	tag := uint32(0)
	if len(v) >= 4 {
		tag = le32(v, 0)
	}
	w.elsewhere, w.isLink = reparsed(tag), tag&tagSurrogate != 0
}

// resident returns the value of a resident attribute, or nil if the attribute is non-resident or
// invalid.
func resident(a []byte) []byte {
	n, at := int64(le32(a, 16)), int64(le16(a, 20))
	if a[8] != 0 || n < 0 || at+n > int64(len(a)) {
		return nil
	}
	return a[at : at+n]
}

// content adds an attribute's value or runs to s. A fragmented stream is spread over several
// attributes.
func (f *FileSystem) content(a []byte, s *stream) {
	if a[8] == 0 {
		s.inline = resident(a)
		s.size = int64(len(s.inline))
		return
	}

	if len(a) < 64 {
		return
	}

	first := le64(a, 16)
	if first == 0 {
		s.size = int64(min(le64(a, 48), 1<<62))
		s.written = int64(min(le64(a, 56), 1<<62))
		s.flags = le16(a, 12)
	}

	if at := int(le16(a, 32)); at >= 64 && at < len(a) {
		f.runs(a[at:], first, s)
	}
}

// runs decodes a run list. Each run has a byte with the widths of its length and offset, followed
// by both values. The offset is relative to the previous run, and a run without an offset is a
// hole. Invalid runs are left out and mark the stream as broken.
func (f *FileSystem) runs(b []byte, vcn uint64, s *stream) {
	lcn, limit := int64(0), uint64(maxFileBytes/f.cluster)
	for len(b) > 0 && b[0] != 0 {
		wide, offset := int(b[0]&15), int(b[0]>>4)
		if wide == 0 || wide > 8 || offset > 8 || 1+wide+offset > len(b) || len(s.runs) >= fs.MaxRuns {
			s.broken = true
			return
		}

		n := number(b[1:1+wide], false)
		if n <= 0 || uint64(n) > limit || vcn > limit {
			s.broken = true
			return
		}

		if offset > 0 {
			lcn += number(b[1+wide:1+wide+offset], true)
			if span := f.span(uint64(lcn), uint64(n)); span.Len > 0 {
				s.runs = append(s.runs, fs.Run{File: int64(vcn) * f.cluster, Off: span.Off, Len: span.Len})
			} else {
				s.broken = true
			}
		}

		vcn += uint64(n)
		b = b[1+wide+offset:]
	}
}

// number decodes a little-endian integer of up to eight bytes.
func number(b []byte, signed bool) int64 {
	v := int64(0)
	for i := len(b) - 1; i >= 0; i-- {
		v = v<<8 | int64(b[i])
	}
	if signed && len(b) < 8 && b[len(b)-1]&0x80 != 0 {
		v -= 1 << (8 * len(b))
	}
	return v
}

// readAll reads a small stream. It returns nil if the stream is empty, too large or unreadable.
func (f *FileSystem) readAll(s stream) []byte {
	if s.size <= 0 || s.size > maxListBytes {
		return nil
	}

	b := make([]byte, s.size)
	for _, r := range s.runs {
		if r.File >= s.size {
			break
		}
		if err := f.r.ReadAt(b[r.File:min(s.size, r.File+r.Len)], r.Off); err != nil {
			return nil
		}
	}

	return b
}

// extensions reads the extension records in the attribute list of file n. If it cannot read them
// all, it marks the inode as partial.
func (w *file) extensions(n uint64) error {
	list, seen := w.list, map[uint64]bool{n: true}
	for len(list) >= 24 {
		size := int(le16(list, 4))
		if size < 24 || size > len(list) {
			w.ino.Partial = true
			return nil
		}

		other := le64(list, 16) & (1<<48 - 1)
		list = list[size:]
		if seen[other] {
			continue
		}

		if len(seen) >= maxExtensions || !w.fuel.Use(1) {
			w.ino.Partial = true
			return nil
		}

		seen[other] = true
		raw, err := w.f.readRecord(other)
		if err != nil {
			return fmt.Errorf("extension of file %d: %w", n, err)
		}

		if raw == nil || le64(raw, 0x20)&(1<<48-1) != n {
			w.ino.Partial = true
			continue
		}

		w.attributes(raw)
	}

	return nil
}
