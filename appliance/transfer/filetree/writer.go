package filetree

import (
	"bufio"
	"fmt"
	"io"
	"path"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/weirstor/weir/target"
)

// Content is the content of a file.
type Content interface {
	// ReadAt fills p from offset off.
	ReadAt(p []byte, off int64) error
}

const (
	copyBytes = 1 << 20
	// skipListMax limits the size of the list of skipped files, in bytes. Further files are only
	// counted.
	skipListMax = 1 << 20
)

// Writer encodes an archive. It is not safe for concurrent use. After an error, the archive is
// incomplete and must not be closed.
type Writer struct {
	out      *bufio.Writer // keeps the first write error, and returns it from every later call
	buf      []byte
	skipped  strings.Builder
	unlisted int
}

// NewWriter returns a Writer that writes to out.
func NewWriter(out io.Writer) *Writer {
	return &Writer{out: bufio.NewWriterSize(out, 64<<10), buf: make([]byte, copyBytes)}
}

// Add writes an entry. content is read only at e.Data, and may be nil if that is empty.
func (w *Writer) Add(e Entry, content Content) error {
	h, size := newHeader(e), e.dataBytes()
	var sparseMap []byte
	if size < e.Size {
		sparseMap = encodeSparseMap(e)
		h.record("GNU.sparse.major", "1")
		h.record("GNU.sparse.minor", "0")
		h.nameRecord(keySparseName, e.Path)
		h.record(keySparseSize, strconv.FormatInt(e.Size, 10))
		copy(h.at(fieldName), "GNUSparseFile.0/"+path.Base(e.Path)) // for programs that do not know the format
	} else {
		h.name(fieldName, "path", e.Path)
	}

	h.number(fieldSize, "size", int64(len(sparseMap))+size)
	if _, err := w.out.Write(append(h.encode(e.Type), sparseMap...)); err != nil {
		return err
	}

	for _, r := range e.Data {
		for off := r.Off; off < r.End(); off += copyBytes {
			p := w.buf[:min(r.End()-off, copyBytes)]
			if err := content.ReadAt(p, off); err != nil {
				return fmt.Errorf("%q at offset %d: %w", e.Path, off, err)
			}
			if _, err := w.out.Write(p); err != nil {
				return err
			}
		}
	}

	_, err := w.out.Write(make([]byte, padding(size)))
	return err
}

// Skip adds a line to the list of skipped files.
func (w *Writer) Skip(line string) {
	if w.skipped.Len()+len(line) >= skipListMax {
		w.unlisted++
		return
	}
	w.skipped.WriteString(line + "\n")
}

// Close writes the list of skipped files, if there are any, and the end of the archive.
func (w *Writer) Close() error {
	if w.unlisted > 0 {
		fmt.Fprintf(&w.skipped, "and %d more\n", w.unlisted)
	}

	if list := text(w.skipped.String()); list != "" {
		n := int64(len(list))
		e := Entry{
			Path:     SkipListName,
			Type:     File,
			Mode:     0o600,
			Modified: time.Now(),
			Size:     n,
			Data:     []target.Range{{Len: n}},
			skipList: true,
		}

		if err := w.Add(e, list); err != nil {
			return err
		}
	}

	_, err := w.out.Write(make([]byte, 2*blockBytes))
	if err != nil {
		return err
	}
	return w.out.Flush()
}

// text is Content in memory.
type text string

func (t text) ReadAt(p []byte, off int64) error {
	copy(p, t[off:])
	return nil
}

// encodeSparseMap lists the data ranges of a file. GNU tar needs an empty range at the end of a
// file that ends with a hole.
func encodeSparseMap(e Entry) []byte {
	b := fmt.Appendf(nil, "%d\n", len(e.Data)+1)
	for _, r := range e.Data {
		b = fmt.Appendf(b, "%d\n%d\n", r.Off, r.Len)
	}
	b = fmt.Appendf(b, "%d\n0\n", e.Size)
	return append(b, make([]byte, padding(int64(len(b))))...)
}

// header is a ustar header, and the pax records for the values that do not fit into it.
type header struct {
	block
	records []byte
	binary  bool // a name in the records is not UTF-8
}

// xattrEscaper protects the equals sign, which would end the keyword, in the way that GNU tar does.
var xattrEscaper = strings.NewReplacer("%", "%25", "=", "%3D")

// newHeader returns the header of e without its path and size.
func newHeader(e Entry) *header {
	h := &header{}
	h.octal(fieldMode, int64(e.Mode))
	h.octal(fieldMajor, int64(e.Major))
	h.octal(fieldMinor, int64(e.Minor))
	h.number(fieldUID, "uid", int64(e.UID))
	h.number(fieldGID, "gid", int64(e.GID))
	h.name(fieldLink, "linkpath", e.Link)

	if fits := h.octal(fieldModified, e.Modified.Unix()); !e.Modified.IsZero() && (!fits || e.Modified.Nanosecond() != 0) {
		h.record("mtime", formatTime(e.Modified))
	}
	if !e.Accessed.IsZero() {
		h.record("atime", formatTime(e.Accessed))
	}

	for _, a := range e.Xattrs {
		h.record(keyXattr+xattrEscaper.Replace(a.Name), string(a.Value))
	}

	if e.skipList {
		h.record(keyComment, skipListComment)
	}
	return h
}

// octal stores n in a field, or 0 if it does not fit.
func (h *header) octal(f field, n int64) (fits bool) {
	if fits = n >= 0 && n < 1<<(3*(f.n-1)); !fits {
		n = 0
	}
	copy(h.at(f), fmt.Sprintf("%0*o", f.n-1, n))
	return fits
}

func (h *header) number(f field, key string, n int64) {
	if !h.octal(f, n) {
		h.record(key, strconv.FormatInt(n, 10))
	}
}

// name prefers the ustar field, whose bytes no program converts to another character set.
func (h *header) name(f field, key, name string) {
	if copy(h.at(f), name) < len(name) {
		h.nameRecord(key, name)
	}
}

func (h *header) nameRecord(key, name string) {
	if !utf8.ValidString(name) && !h.binary {
		h.binary = true
		h.record("hdrcharset", "BINARY")
	}
	h.record(key, name)
}

// record adds "LENGTH KEY=VALUE\n", where the length includes its own digits.
func (h *header) record(key, value string) {
	rest := len(key) + len(value) + len(" =\n")
	n := rest + len(strconv.Itoa(rest+len(strconv.Itoa(rest))))
	h.records = fmt.Appendf(h.records, "%d %s=%s\n", n, key, value)
}

// encode returns the blocks that precede an entry's data.
func (h *header) encode(t Type) (b []byte) {
	if n := int64(len(h.records)); n > 0 {
		pax := &header{}
		copy(pax.at(fieldName), "PaxHeader")
		for _, f := range []field{fieldMode, fieldUID, fieldGID, fieldModified} {
			pax.octal(f, 0)
		}
		pax.octal(fieldSize, n)
		b = append(append(pax.encode(paxHeader), h.records...), make([]byte, padding(n))...)
	}

	h.at(fieldType)[0] = byte(t)
	copy(h.at(fieldMagic), ustarMagic)
	copy(h.at(fieldChecksum), fmt.Sprintf("%06o\x00 ", h.checksum()))
	return append(b, h.block[:]...)
}

// formatTime returns the seconds since 1970 as a decimal number.
func formatTime(t time.Time) string {
	sec, nsec := t.Unix(), t.Nanosecond()
	if sec < 0 && nsec > 0 {
		return fmt.Sprintf("-%d.%09d", -sec-1, 1e9-nsec)
	}
	return fmt.Sprintf("%d.%09d", sec, nsec)
}
