package filetree

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
)

// recordsMax limits the pax records of one entry, in bytes.
const recordsMax = 16 << 20

var errInvalid = errors.New("the archive is invalid")

// Reader decodes the archives that a Writer produces. It is not safe for concurrent use.
type Reader struct {
	in      *bufio.Reader
	data    io.LimitedReader // the unread data of the current entry
	padding int64
	skipped []string
}

// NewReader returns a Reader that reads from in.
func NewReader(in io.Reader) *Reader {
	r := &Reader{in: bufio.NewReaderSize(in, 64<<10)}
	r.data.R = r.in
	return r
}

// Next returns the next entry of the tree, or nil at the end of a complete archive. By then it has
// read the input to its end. An archive that ends early gives io.ErrUnexpectedEOF.
func (r *Reader) Next() (*Entry, error) {
	e, err := r.next()
	for err == nil && e != nil && e.skipList {
		var list []byte
		if list, err = io.ReadAll(io.LimitReader(r, 2*skipListMax)); err == nil {
			r.skipped = strings.Split(strings.TrimSuffix(string(list), "\n"), "\n")
			e, err = r.next()
		}
	}

	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return nil, err
	}
	return e, nil
}

// Read reads the data ranges of the current entry, one after another.
func (r *Reader) Read(p []byte) (int, error) {
	n, err := r.data.Read(p)
	if err == io.EOF && r.data.N > 0 {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// Skipped returns the lines that describe the files which the archive lacks. Call it after Next has
// returned the end.
func (r *Reader) Skipped() []string { return r.skipped }

func (r *Reader) next() (*Entry, error) {
	b, size, err := r.header()
	if b == nil {
		return nil, err
	}

	var records []byte
	if Type(b.at(fieldType)[0]) == paxHeader {
		if size > recordsMax {
			return nil, fmt.Errorf("%w: a pax header has %d bytes", errInvalid, size)
		}
		r.expect(size)
		if records, err = io.ReadAll(r); err != nil {
			return nil, err
		}
		if b, size, err = r.header(); b == nil {
			return nil, cmp.Or(err, io.ErrUnexpectedEOF)
		}
	}

	d := &decoder{stored: size, realSize: -1}
	d.fields(b)
	if d.records(string(records)); d.err != nil {
		return nil, d.err
	}

	r.expect(d.stored)
	e := &d.entry
	if d.realSize >= 0 {
		e.Size = d.realSize
		return e, r.sparseMap(e)
	}

	if e.Size = d.stored; e.Size > 0 {
		e.Data = []target.Range{{Len: e.Size}}
	}
	return e, nil
}

func (r *Reader) expect(n int64) { r.data.N, r.padding = n, padding(n) }

// header skips the rest of the current entry, and reads a header with its size field. It returns
// nil at the end of the archive.
func (r *Reader) header() (b *block, size int64, err error) {
	if _, err := io.Copy(io.Discard, r); err != nil {
		return nil, 0, err
	}

	b = &block{}
	if _, err := r.in.Discard(int(r.padding)); err != nil {
		return nil, 0, err
	}
	if _, err := io.ReadFull(r.in, b[:]); err != nil {
		return nil, 0, err
	}

	r.padding = 0
	if *b == (block{}) {
		n, err := io.Copy(io.Discard, r.in)
		if err == nil && n < blockBytes {
			err = io.ErrUnexpectedEOF
		}
		return nil, 0, err
	}

	d := &decoder{}
	if size = d.octal(b, fieldSize); d.octal(b, fieldChecksum) != b.checksum() || d.err != nil {
		return nil, 0, fmt.Errorf("%w: a header does not match its checksum", errInvalid)
	}
	return b, size, nil
}

// sparseMap reads the list of data ranges at the start of a sparse file's data.
func (r *Reader) sparseMap(e *Entry) error {
	d, mapBytes := &decoder{}, int64(0)
	next := func() int64 {
		line, err := r.in.ReadSlice('\n')
		d.err, mapBytes = cmp.Or(d.err, err), mapBytes+int64(len(line))
		return d.number(strings.TrimSuffix(string(line), "\n"), 10, 63)
	}

	count, end := next(), int64(0)
	for ; count > 0 && d.err == nil && len(e.Data) <= fs.MaxRuns; count-- {
		part := target.Range{Off: next(), Len: next()}
		if part.Off < end || part.Off > e.Size || part.Len > e.Size-part.Off {
			break
		}
		if end = part.End(); part.Len > 0 {
			e.Data = append(e.Data, part)
		}
	}

	r.data.N -= mapBytes + padding(mapBytes)
	if d.err == nil && (count > 0 || r.data.N != e.dataBytes()) {
		return fmt.Errorf("%w: the holes of %q do not match its size", errInvalid, e.Path)
	}

	_, err := r.in.Discard(int(padding(mapBytes)))
	return cmp.Or(d.err, err)
}

// decoder builds an entry from a header and its pax records, and keeps the first error.
type decoder struct {
	entry    Entry
	stored   int64 // bytes that follow the header
	realSize int64 // of a sparse file; otherwise -1
	err      error
}

// number parses an unsigned number of at most the given bits.
func (d *decoder) number(s string, base, bits int) int64 {
	n, err := strconv.ParseUint(s, base, bits)
	if err != nil && d.err == nil {
		d.err = fmt.Errorf("%w: %.40q is not a number", errInvalid, s)
	}
	return int64(n)
}

func (d *decoder) octal(b *block, f field) int64 { return d.number(cString(b.at(f)), 8, 63) }

func cString(b []byte) string {
	b, _, _ = bytes.Cut(b, []byte{0})
	return string(b)
}

func (d *decoder) fields(b *block) {
	small := func(f field) uint32 { return uint32(d.octal(b, f)) }
	d.entry = Entry{
		Path:     cString(b.at(fieldName)),
		Type:     Type(b.at(fieldType)[0]),
		Link:     cString(b.at(fieldLink)),
		Mode:     small(fieldMode) & 0o7777,
		UID:      small(fieldUID),
		GID:      small(fieldGID),
		Major:    small(fieldMajor),
		Minor:    small(fieldMinor),
		Modified: time.Unix(d.octal(b, fieldModified), 0),
	}
}

func (d *decoder) records(s string) {
	for s != "" && d.err == nil {
		digits, _, _ := strings.Cut(s, " ")
		n := int(d.number(digits, 10, 31))
		if n < len(digits)+2 || n > len(s) || s[n-1] != '\n' {
			d.err = fmt.Errorf("%w: a pax record has the wrong length", errInvalid)
			return
		}
		key, value, _ := strings.Cut(s[len(digits)+1:n-1], "=")
		d.record(key, value)
		s = s[n:]
	}
}

var xattrUnescaper = strings.NewReplacer("%25", "%", "%3D", "=")

func (d *decoder) record(key, value string) {
	switch e := &d.entry; key {
	case "path", keySparseName:
		e.Path = value
	case "linkpath":
		e.Link = value
	case "uid":
		e.UID = uint32(d.number(value, 10, 32))
	case "gid":
		e.GID = uint32(d.number(value, 10, 32))
	case "size":
		d.stored = d.number(value, 10, 63)
	case keySparseSize:
		d.realSize = d.number(value, 10, 63)
	case "mtime":
		e.Modified = d.time(value)
	case "atime":
		e.Accessed = d.time(value)
	case keyComment:
		e.skipList = value == skipListComment
	default:
		if name, ok := strings.CutPrefix(key, keyXattr); ok {
			e.Xattrs = append(e.Xattrs, fs.Xattr{Name: xattrUnescaper.Replace(name), Value: []byte(value)})
		}
	}
}

// time is the inverse of formatTime.
func (d *decoder) time(s string) time.Time {
	s, negative := strings.CutPrefix(s, "-")
	whole, fraction, _ := strings.Cut(s, ".")
	sec, nsec := d.number(whole, 10, 62), d.number((fraction + "000000000")[:9], 10, 30)
	if negative {
		return time.Unix(-sec, -nsec)
	}
	return time.Unix(sec, nsec)
}

// Copy copies an archive unchanged, and checks that it is complete.
func Copy(to io.Writer, archive io.Reader) (result Result, err error) {
	r := NewReader(io.TeeReader(archive, to))
	for {
		e, err := r.Next()
		if e == nil {
			result.Skipped = r.Skipped()
			return result, err
		}
		result.Files, result.Bytes = result.Files+1, result.Bytes+e.dataBytes()
	}
}
