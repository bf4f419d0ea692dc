package codec

import (
	"bytes"
	"encoding/binary"
)

// Magic numbers of a gzip member (RFC 1952, section 2.3) and a zip entry (APPNOTE.TXT, section
// 4.3.7).
var (
	gzipMagic = []byte{0x1f, 0x8b, methodDeflate}
	zipMagic  = []byte("PK\x03\x04")
)

const (
	methodDeflate = 8
	gzipHeadBytes = 10
	zipHeadBytes  = 30

	gzipHeadCRC, gzipExtra, gzipName, gzipComment, gzipReserved = 2, 4, 8, 16, 0xe0
	zipEncrypted                                                = 1
)

// member describes a gzip member header or a zip entry header.
type member struct {
	body     int // offset just after the header, in the bytes that were searched
	deflated bool
	size     int64 // size of a body that is not deflated, if the header gives it
}

// firstMember finds the first header that begins within the first n bytes of b. An invalid header
// with a matching magic number is returned as a member that is not deflated.
func firstMember(b []byte, n int) (m member, ok bool) {
	read := zipMember
	at := bytes.Index(b[:min(len(b), n+len(zipMagic)-1)], zipMagic)
	if at >= 0 {
		n = at
	}
	if i := bytes.Index(b[:min(len(b), n+len(gzipMagic)-1)], gzipMagic); i >= 0 {
		at, read = i, gzipMember
	}
	if at < 0 {
		return m, false
	}
	if m = read(b[at:]); m.body == 0 || at+m.body > len(b) {
		m = member{body: 1}
	}

	m.body += at
	return m, true
}

func gzipMember(b []byte) member {
	if len(b) < gzipHeadBytes+2 || b[3]&gzipReserved != 0 {
		return member{}
	}

	flags, at := b[3], gzipHeadBytes
	if flags&gzipExtra != 0 {
		at += 2 + int(binary.LittleEndian.Uint16(b[at:]))
	}

	for _, text := range []byte{gzipName, gzipComment} {
		if flags&text == 0 {
			continue
		}
		n := bytes.IndexByte(b[min(at, len(b)):], 0)
		if n < 0 {
			return member{}
		}
		at += n + 1
	}

	if flags&gzipHeadCRC != 0 {
		at += 2
	}
	return member{body: at, deflated: true}
}

func zipMember(b []byte) member {
	if len(b) < zipHeadBytes {
		return member{}
	}
	le := binary.LittleEndian
	flags, method, size, name, extra := le.Uint16(b[6:]), le.Uint16(b[8:]), le.Uint32(b[18:]), le.Uint16(b[26:]), le.Uint16(b[28:])
	return member{zipHeadBytes + int(name) + int(extra), method == methodDeflate && flags&zipEncrypted == 0, int64(size)}
}
