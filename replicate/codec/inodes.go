package codec

import "bytes"

// Thresholds for encoding an XFS inode as copies from the log.
const (
	inodeRunMin  = 12  // minimum bytes of one copy
	inodeCopyMin = 120 // minimum bytes of the core that must be copied
	opHeader     = 12  // bytes between the core and what follows it in the log
)

// widen extends the chunk [a, b) to the boundaries of the inodes in which its ends lie.
func widen(w *window, a, b, limit int) (int, int) {
	if lo := a &^ (inodeBytes - 1); isInode(w.new[lo:]) {
		a = lo
	}
	if hi := (b + inodeBytes - 1) &^ (inodeBytes - 1); hi <= limit && isInode(w.new[hi-inodeBytes:]) {
		b = hi
	}
	return a, b
}

// inodes improves the matches for the chunk [a, b) of w. It replaces the matches for XFS inodes
// that are in the log with opInner matches that hold the inodes in their log format.
func (fm *fsMatcher) inodes(i int, w *window, a, b int, matches []match) []match {
	l := fm.inodeLogOf(i)
	var out []match
	for p := (a + inodeBytes - 1) &^ (inodeBytes - 1); p+inodeBytes <= b; {
		z := &inner{kind: innerInodes}
		first := p
		for p+inodeBytes <= b && fm.inode(i, w, p, l, z, first) {
			p += inodeBytes
		}
		if p > first {
			out = append(out, match{at: first, n: p - first, op: opInner, inner: z})
		}
		p += inodeBytes
	}

	if len(out) == 0 {
		return matches
	}
	return overlay(matches, out)
}

// inode appends the inode at offset p of w to z, if the inode has changed and is in the log. z
// starts at offset first.
func (fm *fsMatcher) inode(i int, w *window, p int, l *inodeLog, z *inner, first int) bool {
	var content [inodeBytes]byte
	if w.old != nil && bytes.Equal(w.old[p:p+inodeBytes], w.new[p:p+inodeBytes]) || !logged(content[:], w.new[p:]) {
		return false
	}

	x, ok := l.at[load64(content[:], inodeNumber)]
	if !ok {
		return false
	}

	var source [inodeCore + opHeader + inodeBytes - inodeCore]byte
	c := &fm.changes[i]
	if readView(c.Old, source[:], c.Volume, x.addr) != nil {
		return false
	}

	at := len(z.content)

	// A copy of content[k:] comes from source[k+shift:].
	target := w.off + int64(first) + int64(at)
	matches := runs(nil, content[:inodeCore], source[:inodeCore], at, w.volume, x.addr-target, inodeRunMin)
	sum := 0
	for _, m := range matches {
		sum += m.n
	}

	if sum < inodeCopyMin {
		return false
	}

	matches = runs(matches, content[inodeCore:], source[inodeCore+opHeader:], at+inodeCore, w.volume, x.addr+opHeader-target, inodeRunMin)
	z.matches = append(z.matches, zeroTail(matches, content[:], at)...)
	z.content = append(z.content, content[:]...)
	return true
}

// runs appends a copy for each run of at least least bytes that is equal in content and source. at
// is the offset of content in its window or inner content.
func runs(dst []match, content, source []byte, at, volume int, disp int64, least int) []match {
	for k := 0; k < len(content); {
		n := matchForward(content[k:], source[k:len(content)])
		if n >= least {
			dst = append(dst, match{at: at + k, n: n, op: opNear, from: origin{volume, disp}})
		}
		k += n + 1
	}
	return dst
}

// zeroTail covers the trailing zeroes of an inode with an opZero match, and trims the matches that
// overlap them. at is the offset of the inode in the inner content.
func zeroTail(matches []match, content []byte, at int) []match {
	end := len(content)
	for end > 0 && content[end-1] == 0 {
		end--
	}

	for n := len(matches); n > 0 && matches[n-1].at+matches[n-1].n > at+end; n = len(matches) {
		m := &matches[n-1]
		if m.at < at+end {
			m.n = at + end - m.at
			break
		}
		matches = matches[:n-1]
	}

	if end < len(content) {
		matches = append(matches, match{at: at + end, n: len(content) - end, op: opZero})
	}
	return matches
}

// inodes decodes size bytes of XFS inodes from inner tokens into out.
func (d *decoder) inodes(out []byte, size uint64, off, stream int64) (used uint64, err error) {
	if size != uint64(len(out)) || size%inodeBytes != 0 || size > MaxInnerBytes {
		return 0, corrupt("%d bytes of inodes from %d", len(out), size)
	}
	if used, err = d.innerTokens(int(size), off, stream); err != nil {
		return 0, err
	}
	copy(out, d.inner.content)
	inodesOf(out)
	return used, nil
}
