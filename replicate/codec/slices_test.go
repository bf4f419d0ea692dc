package codec

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/codec/deflate"
	"github.com/weirstor/weir/replicate/pack"
)

// nightVolume is a volume that is written epoch by epoch.
type nightVolume struct {
	*testing.T
	enc      *Encoder
	old, new []byte
}

func newNightVolume(t *testing.T, known []byte, size int) *nightVolume {
	v := &nightVolume{T: t, enc: NewEncoder(Options{Crew: Goroutines(2)}), old: make([]byte, size)}
	copy(v.old, known)
	v.new = slices.Clone(v.old)
	return v
}

func (v *nightVolume) write(block int, b []byte) { copy(v.new[block*blockSize:], b) }

func (v *nightVolume) changes() []VolumeChange {
	c := VolumeChange{Volume: volumeID(1), Size: int64(len(v.new)), Old: memView(v.old), New: memView(v.new)}
	for at := 0; at < len(v.new); at += blockSize {
		if !bytes.Equal(v.old[at:at+blockSize], v.new[at:at+blockSize]) {
			c.Extents = append(c.Extents, Extent{Off: int64(at), Len: blockSize})
		}
	}
	return []VolumeChange{c}
}

// commit ends an epoch, which must decode to the written content and take between least and most
// bytes.
func (v *nightVolume) commit(least, most int) [][]byte {
	v.Helper()
	id := volumeID(1)
	_, packs := encodeAll(v, v.enc, v.changes())
	v.enc.Accept()
	v.old = apply(v, packs, map[ident.VolumeID][]byte{id: v.old}, map[ident.VolumeID]int64{id: int64(len(v.new))})[id]

	if !bytes.Equal(v.old, v.new) {
		v.Fatalf("content differs at %d", matchForward(v.old, v.new))
	}
	if n := len(slices.Concat(packs...)); n < least || n > most {
		v.Errorf("%d bytes, want %d to %d", n, least, most)
	}
	return packs
}

// logLines returns n bytes that gzip compresses to about half.
func logLines(seed uint64, n int) (b []byte) {
	for rnd := rand.New(rand.NewPCG(seed, 1)); len(b) < n; {
		b = fmt.Appendf(b, "GET /%d %x%x\n", rnd.IntN(9000), rnd.Uint64(), rnd.Uint64())
	}
	return b[:n]
}

func gzipOf(t *testing.T, b []byte, level int) []byte {
	cmd := exec.Command("gzip", fmt.Sprint(-level))
	cmd.Stdin = bytes.NewReader(b)
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// TestGzipFile writes gzipped known content in the patterns that file systems use.
func TestGzipFile(t *testing.T) {
	const k = blockSize
	known, noise := logLines(1, 200<<10), make([]byte, 8*k)
	fill(rand.New(rand.NewPCG(1, 1)), noise)

	z := gzipOf(t, known, 6)
	plain := len(z) * 9 / 10
	for name, run := range map[string]func(v *nightVolume){
		"level 1": func(v *nightVolume) { v.write(100, gzipOf(v.T, known, 1)); v.commit(0, 200) },
		"level 9": func(v *nightVolume) { v.write(100, gzipOf(v.T, known, 9)); v.commit(0, 200) },
		"after another file": func(v *nightVolume) {
			v.write(60, known)
			v.write(110, z)
			v.commit(0, 300)
		},
		"in pieces, twice the same": func(v *nightVolume) {
			v.enc.pieceSize = 8 * k
			v.write(100, z)
			if _, first := encodeAll(v, v.enc, v.changes()); !slices.EqualFunc(first, v.commit(0, 1000), bytes.Equal) {
				v.Error("encoding the same changes again gives different packs")
			}
		},
		"extents in any order, beside others": func(v *nightVolume) {
			v.write(200, slices.Concat(z[:7*k], noise))
			v.write(150, z[7*k:15*k])
			v.write(100, z[15*k:])
			v.commit(0, len(noise)+1000)
		},
		"epochs end within a block and an extent": func(v *nightVolume) {
			v.write(200, z[:7*k+500])
			v.commit(0, 1000)
			v.write(60, noise)
			v.commit(0, len(noise)+200)
			v.write(200, z[:15*k])
			encodeAll(v, v.enc, v.changes()) // not committed
			v.commit(0, 400)
			v.write(100, z[15*k:])
			v.commit(0, 400)
		},
		"a last block is filled, the rest lies elsewhere": func(v *nightVolume) {
			v.write(200, z[:7*k+500])
			v.commit(0, 1000)
			v.write(200, z[:8*k])
			v.write(100, z[8*k:])
			v.commit(0, 600)
		},
		"two files grow in turns": func(v *nightVolume) {
			for round := range 3 {
				for i, file := range [][]byte{z, gzipOf(v.T, known[999:], 5)} {
					at := 100 + 14*round + 7*i
					if round > 0 {
						v.write(at-8, file[(7*round-1)*k:][:k])
					}
					v.write(at, file[7*round*k:][:7*k-900])
				}
				v.commit(0, 3*k)
			}
		},
		"a later part comes first": func(v *nightVolume) {
			v.write(100, z[:5*k])
			v.write(110, z[10*k:14*k])
			v.commit(0, 4*k+400)
			v.write(100, z)
			v.commit(0, 600)
		},
		"damaged": func(v *nightVolume) {
			v.write(100, z)
			copy(v.new[120*k+7:], noise[:100])
			v.commit(100, len(z)-19*k)
		},
		"another compressor": func(v *nightVolume) {
			var b bytes.Buffer
			w := gzip.NewWriter(&b)
			if _, err := w.Write(known); errors.Join(err, w.Close()) != nil {
				v.Fatal(err)
			}
			v.write(100, b.Bytes())
			v.commit(0, b.Len()+200)
		},
		"older format": func(v *nightVolume) {
			v.enc.WriteUpTo(sliceFrameType - 1)
			v.write(100, z)
			v.commit(plain, len(z)+200)
		},
		"hurried": func(v *nightVolume) {
			v.enc.SetEffort(Effort{Pressure: MaxPressure})
			v.write(100, z)
			v.commit(plain, len(z)+200)
		},
		"other content beneath": func(v *nightVolume) {
			v.write(100, z)
			theirs := slices.Clone(v.old)
			theirs[5000] ^= 1
			err := Decode(context.Background(), Packs(v.commit(0, 200)...), Target{
				Volumes: []ident.VolumeID{volumeID(1)},
				Old:     func(ident.VolumeID) View { return memView(theirs) },
				Emit:    func(Chunk) error { return errors.New("a chunk was handed on") },
			})
			if !errors.Is(err, ErrBaseMismatch) {
				v.Errorf("error is %v", err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { run(newNightVolume(t, known, 1<<20)) })
	}
}

// TestLongGzipFile uses more content than fits in one slice.
func TestLongGzipFile(t *testing.T) {
	var known []byte
	for line := range slices.Chunk(logLines(2, 64<<10), 40) {
		known = append(append(known, line...), bytes.Repeat([]byte{' '}, 400)...)
	}
	z, v := gzipOf(t, bytes.Repeat(known, MaxInnerBytes/len(known)+1), 1), newNightVolume(t, known, 2<<20)
	v.write(200, z)
	v.commit(0, len(z)/20)
}

// TestZipFile has entries that are deflated, stored and new, in two extents.
func TestZipFile(t *testing.T) {
	known, picture := logLines(3, 200<<10), make([]byte, 30000)
	fill(rand.New(rand.NewPCG(3, 3)), picture)

	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for i := range 20 {
		method, body := zip.Deflate, deflate.NewCompressor().Append(nil, known[i*10000:][:10000], 1+i%9)
		switch i {
		case 3:
			method, body = zip.Store, picture
		case 5:
			body = deflate.NewCompressor().Append(nil, logLines(4, 2000), 6)
		}

		f, err := w.CreateRaw(&zip.FileHeader{
			Name:             fmt.Sprint("file", i),
			Method:           method,
			CompressedSize64: uint64(len(body)),
		})
		if err == nil {
			_, err = f.Write(body)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	if err := w.Close(); err != nil {
		t.Fatal(err)
	}

	v := newNightVolume(t, known, 1<<20)
	v.write(200, b.Next(20*blockSize))
	v.write(100, b.Bytes())
	v.commit(0, len(picture)+2500)
}

// readCounter counts the bytes that are read; from an offset on reads fail.
type readCounter struct {
	View
	bytes atomic.Int64
	fails int64
}

func (v *readCounter) ReadAt(p []byte, off int64) error {
	if v.bytes.Add(int64(len(p))); v.fails > 0 && off+int64(len(p)) > v.fails {
		return io.ErrUnexpectedEOF
	}
	return v.View.ReadAt(p, off)
}

// TestTraceInVain limits how much the stream search reads of 16 MiB in which it finds nothing
// useful.
func TestTraceInVain(t *testing.T) {
	text, noise := logLines(5, 128<<10), make([]byte, 128<<10)
	fill(rand.New(rand.NewPCG(5, 5)), noise)

	for name, c := range map[string]struct {
		unit []byte
		most int64
	}{
		"text":            {text, 100 << 10},
		"random":          {noise, 150 << 10},
		"unknown streams": {gzipOf(t, text, 1), 1 << 20},
	} {
		b := bytes.Repeat(c.unit, 16<<20/len(c.unit))
		now, e := &readCounter{View: memView(b)}, NewEncoder(Options{})
		changes := []VolumeChange{{
			Volume:  volumeID(1),
			Size:    16 << 20,
			Extents: []Extent{{Len: int64(len(b))}},
			Old:     memView(nil),
			New:     now,
		}}

		e.makeIndex(changes)
		ep, err := newEpoch(e, changes)
		if err == nil {
			now.bytes.Store(0) // TestCuttingReadsInLongSteps covers the reads for cutting
			_, err = ep.trace(context.Background())
		}

		if n := now.bytes.Load(); err != nil || n == 0 || n > c.most {
			t.Errorf("%s: %d bytes were read, want at most %d: %v", name, n, c.most, err)
		}
	}
}

// TestSliceRefused checks that slices that no encoder writes are rejected.
func TestSliceRefused(t *testing.T) {
	content := logLines(6, 3000)
	z := deflate.NewCompressor().Append(nil, content, 6)
	for want, change := range map[string]func(m *match, s *slice){
		"<nil>":           func(*match, *slice) {},
		"out of range":    func(_ *match, s *slice) { s.recipe[0] = 10 },
		"the blocks have": func(m *match, _ *slice) { m.n++ },
		"a recipe of 300": func(_ *match, s *slice) { s.recipe = content },
		"with 200000":     func(_ *match, s *slice) { s.size = 200000 },
		"47 bytes with":   func(m *match, _ *slice) { m.n = innerMin - 1 },
	} {
		s := &slice{[]byte{6, 0, 0, 0, 0x65}, len(content), content}
		m := match{n: len(z), op: opInner, inner: &inner{kind: innerSlice, slice: s}}
		change(&m, s)
		w, page := &frameWriter{}, make([]byte, blockSize)
		copy(page, z)
		w.startEpoch()
		w.begin(passData, volumeID(1), blockSize, 0)
		w.leaves(0, leaf.Key{}.Of(page))
		w.dataChunk(0, classify.LargeData, page[:m.n], 0, []match{m})
		w.closeSegment()

		payload, _, _ := w.appendTo(nil, nil, FrameType, [numColumns]engine.Squeeze{})
		err := Decode(context.Background(), Packs(pack.AppendFrame(pack.AppendHeader(nil, pack.Wire), FrameType, payload)),
			Target{Old: func(ident.VolumeID) View { return nil }, Emit: func(Chunk) error { return nil }})
		if !bytes.Contains(fmt.Append(nil, err), []byte(want)) || err != nil && !errors.Is(err, ErrCorrupt) {
			t.Errorf("error is %v, want %s", err, want)
		}
	}
}

// FuzzArchives writes parts of a gzip file and arbitrary bytes anywhere, over several epochs.
// Everything must decode correctly.
func FuzzArchives(f *testing.F) {
	known := logLines(7, 64<<10)
	z := deflate.NewCompressor().Append([]byte("\x1f\x8b\x08\x08\x00\x00\x00\x00\x00\x03name\x00"), known, 2)
	f.Add([]byte{20, 0, 70, 1, 40, 4, 255, 0}, []byte("PK\x03\x04\x14\x00\x00\x00\x08\x00"))
	f.Add([]byte{20, 0, 255, 2, 30, 0, 50, 3}, []byte("\x1f\x8b\x08\x1e"))

	f.Fuzz(func(t *testing.T, script, other []byte) {
		if m, ok := firstMember(other, len(other)); ok && (m.body < 1 || m.body > len(other)) {
			t.Fatalf("a body at %d of %d", m.body, len(other))
		}

		v := newNightVolume(t, known, 64*blockSize)
		v.enc.pieceSize = 6 * blockSize

		for s := range slices.Chunk(script[:min(len(script)&^3, 32)], 4) {
			part := z[int(s[1]%8)*blockSize:]
			part = part[:min(len(part), int(s[2])*256)]
			if s[3]&2 != 0 {
				part = slices.Concat(other, part)
			}
			if v.write(int(s[0]%64), part); s[3]&1 != 0 {
				v.commit(0, 2*len(v.new))
			}
		}

		v.commit(0, 2*len(v.new))
	})
}
