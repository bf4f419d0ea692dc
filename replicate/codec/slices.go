package codec

import (
	"crypto/sha256"
	"slices"
	"sort"

	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/replicate/codec/deflate"
)

const (
	sliceContent = MaxInnerBytes - MaxInnerRatio*blockSize // uncompressed bytes after which a slice ends
	sliceChunk   = 2 << 20                                 // column bytes for a chunk's streams; the frame must fit in a pack
	sliceToken   = 16                                      // approximate maximum column bytes per token
	sliceWork    = 16                                      // one uncompressed byte takes as much CPU time as this many bytes of other chunks
)

var makers = newKept(deflate.NewRebuilder)

// slice is a part of a deflate stream that is sent as its uncompressed content and a recipe for
// recompressing it.
type slice struct {
	recipe   []byte
	size     int    // uncompressed size
	literals []byte // only the unmatched bytes of the content, since all of it could take 64 MiB per chunk
}

// slicer decodes the trails that a job encounters.
type slicer struct {
	reader     deflate.Reader
	trail      *trail // the trail that reader is on, or nil
	at         int64  // volume offset that reader has reached
	level      int    // compression level of the last slice
	budgetLeft int    // bytes left of the chunk's sliceChunk budget

	found []match
}

// slices overlays slices of deflate streams on the matches for the chunk [a, b) of w, where slices
// are smaller.
func (j *job) slices(i int, w *window, a, b int, matches []match) []match {
	s, trails := &j.slicer, j.trails[i]
	lo, hi := w.off+int64(a), w.off+int64(b)
	k := sort.Search(len(trails), func(k int) bool { return trails[k].end > lo })
	if k == len(trails) || trails[k].off >= hi {
		return matches
	}

	s.found, s.budgetLeft = s.found[:0], sliceChunk
	for _, m := range matches {
		if m.op == opInner {
			s.budgetLeft -= costOf(m.inner.matches, 0, len(m.inner.content))
		}
	}

	for ; k < len(trails) && trails[k].off < hi; k++ {
		t := &trails[k]
		from, to := int(max(lo, t.off)-w.off), int(min(hi, t.end)-w.off)
		if costOf(matches, from, to) < max(innerMin, (to-from)/16) { // the compressed bytes themselves already match earlier content
			continue
		}
		s.seek(&j.changes[i], t, w.off+int64(from))
		for from < to && s.trail != nil {
			end := from + s.read(w.new[from:to])
			j.slice(w, from, end-s.reader.Pending(), matches)
			from = end
		}
	}

	return overlay(matches, s.found)
}

// seek advances the reader to offset off in t. On failure it sets s.trail to nil.
func (s *slicer) seek(c *VolumeChange, t *trail, off int64) {
	if s.trail != t {
		s.reader.Resume(t.from)
		s.trail, s.at = t, t.off
	}
	for buf := make([]byte, min(off-s.at, lookBytes)); s.at < off && s.trail != nil; {
		if b := buf[:min(off-s.at, lookBytes)]; readView(c.New, b, c.Volume, s.at) == nil {
			s.read(b)
		} else {
			s.trail = nil
		}
	}
}

// read starts a new slice with the bytes b, and returns the number of bytes that the slice
// consumes.
func (s *slicer) read(b []byte) (n int) {
	s.reader.Cut()

	for n < len(b) && s.trail != nil {
		used, status := s.reader.Feed(b[n:min(len(b), n+blockSize)])
		if n += used; status != deflate.Open {
			s.trail = nil
		}
		if content, _ := s.reader.Content(); len(content) >= sliceContent {
			break
		}
	}

	s.at += int64(n)
	return n
}

// slice adds the reader's current slice, which is [a, b) of w, to slicer.found if it is at least a
// quarter smaller than the encoding with matches.
func (j *job) slice(w *window, a, b int, matches []match) {
	s, m := &j.slicer, j.unpacker.matcher
	content, _ := s.reader.Content()
	if b-a < innerMin || len(content) > min(MaxInnerBytes, MaxInnerRatio*(b-a)) {
		return
	}

	v := &window{volume: w.volume, off: w.off + int64(a), new: content}
	m.begin(v, 0, j.matcher.stream+int64(a))
	m.search(v, 0, len(content))

	literals, tokens := literalsOf(nil, tokenCost, content, 0, m.out)
	most, packed := costOf(matches, a, b)*3/4-int(tokens), len(literals)
	if packed > most/2 {
		j.scratch = appendZstd(j.scratch[:0], literals, engine.SqueezeLow)
		packed = len(j.scratch)
	}

	limit := s.budgetLeft - len(literals) - sliceToken*(1+len(m.out))
	if packed >= most || limit < 0 {
		return
	}

	j.turnBytes += sliceWork * int64(len(content))
	maker := makers.get()
	defer makers.put(maker)

	var recipe []byte
	if recipe, s.level = maker.Describe(&s.reader, w.new[a:b], s.level); recipe == nil || len(recipe) > min(most-packed, limit) {
		return
	}

	s.budgetLeft = limit - len(recipe)
	j.verify.proven[proofOf(recipe, content, b-a)] = j.matcher.stream + int64(a)
	z := &inner{kind: innerSlice, matches: slices.Clone(m.out), slice: &slice{recipe, len(content), literals}}
	s.found = append(s.found, match{at: a, n: b - a, op: opInner, inner: z})
}

// proof identifies the arguments of a call to Rebuilder.Rebuild. The decoder that verifies a frame
// uses it to skip calls that the encoder has already made.
type proof struct {
	recipe, content [sha256.Size]byte
	n               int
}

func proofOf(recipe, content []byte, n int) proof {
	return proof{sha256.Sum256(recipe), sha256.Sum256(content), n}
}

// slice writes the fields and inner tokens that follow the kind of a slice.
func (w *frameWriter) slice(z *inner) {
	s := z.slice
	w.cols.uvarint(colSources, uint64(s.size))
	w.cols.uvarint(colSources, uint64(len(s.recipe)))
	w.cols[colSources] = append(w.cols[colSources], s.recipe...)
	literals, at := s.literals, 0
	for i := range z.matches {
		m := &z.matches[i]
		w.literal(classInner, literals[:m.at-at], m)
		literals, at = literals[m.at-at:], m.at+m.n
	}
	w.literal(classInner, literals, nil)
}

// slice decodes the recipe and inner tokens of a slice into out. It is the part of deflated that
// handles innerSlice.
func (d *decoder) slice(out []byte, size uint64, off, stream int64) (used uint64, err error) {
	n, err := d.frame.uvarint(colSources)
	if err != nil {
		return 0, err
	}
	if limit := uint64(len(out)); limit < innerMin || n > limit || size > min(MaxInnerBytes, MaxInnerRatio*limit) {
		return 0, corrupt("slice of %d bytes with %d of content and a recipe of %d", limit, size, n)
	}

	var recipe []byte
	if recipe, d.frame.cols[colSources], err = take(d.frame.cols[colSources], n); err != nil {
		return 0, err
	}
	if used, err = d.innerTokens(int(size), off, stream); err != nil {
		return 0, err
	}

	if len(d.proven) > 0 {
		if at, ok := d.proven[proofOf(recipe, d.inner.content, len(out))]; ok {
			return used, d.results.ReadAt(out, at)
		}
	}

	maker := makers.get()
	defer makers.put(maker)

	b, err := maker.Rebuild(recipe, d.inner.content, len(out))
	switch {
	case err == nil:
		copy(out, b)
		return used, nil
	case len(d.sources) > 0:
		return 0, d.sourceMismatch()
	}

	return 0, corrupt("slice of %d bytes: %v", len(out), err)
}
