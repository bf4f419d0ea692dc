package codec

import (
	"context"
	"encoding/binary"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

const benchBytes = 16 << 20

// workloads each modify a volume's content and return the written extents.
var workloads = []struct {
	name string
	make func(rnd *rand.Rand, b []byte) []Extent
}{
	{"edits of 8 bytes", func(rnd *rand.Rand, b []byte) (xs []Extent) {
		for at := 0; at < len(b); at += 8192 {
			binary.LittleEndian.PutUint64(b[at+rnd.IntN(4000):], rnd.Uint64())
			xs = append(xs, Extent{Off: int64(at), Len: 4096})
		}
		return xs
	}},
	{"moved pages", func(rnd *rand.Rand, b []byte) []Extent {
		half := len(b) / 2
		for at := 0; at < half; at += 4096 {
			copy(b[at:at+4096], b[half+rnd.IntN(half/4096-1)*4096+rnd.IntN(100):])
		}
		return []Extent{{Len: int64(half)}}
	}},
	{"copied files", func(rnd *rand.Rand, b []byte) []Extent {
		half := len(b) / 2
		for at := 0; at < half; at += 64 << 10 {
			copy(b[at:at+64<<10], b[half+rnd.IntN(half/65536)*65536:])
		}
		return []Extent{{Len: int64(half)}}
	}},
	{"new text", func(rnd *rand.Rand, b []byte) []Extent {
		text(rnd, b)
		return []Extent{{Len: int64(len(b))}}
	}},
	{"new source files", func(_ *rand.Rand, b []byte) []Extent { return []Extent{{Len: goFiles(b)}} }},
	{"random bytes", func(rnd *rand.Rand, b []byte) []Extent {
		fill(rnd, b)
		return []Extent{{Len: int64(len(b))}}
	}},
	{"one buffer, stamped", func(rnd *rand.Rand, b []byte) []Extent { // what fio writes
		buffer := b[:128<<10]
		fill(rnd, buffer)
		for at := 0; at < len(b); at += 512 {
			copy(b[at:at+512], buffer[at%len(buffer):])
			binary.LittleEndian.PutUint64(b[at+rnd.IntN(62)*8:], uint64(at))
			binary.LittleEndian.PutUint64(b[at+rnd.IntN(62)*8:], rnd.Uint64())
		}
		return []Extent{{Len: int64(len(b))}}
	}},
	{"zeroes", func(_ *rand.Rand, b []byte) []Extent {
		clear(b)
		return []Extent{{Len: int64(len(b)), Zero: true}}
	}},
	{"the same again", func(_ *rand.Rand, b []byte) []Extent { return []Extent{{Len: int64(len(b))}} }},
}

// goFiles fills b with this module's Go files, each aligned to a leaf block as in a file system. It
// returns the bytes used.
func goFiles(b []byte) int64 {
	at := 0
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || filepath.Ext(path) != ".go" {
			return err
		}

		content, err := os.ReadFile(path)
		if err != nil || at+len(content) > len(b)-blockSize {
			return err
		}

		n := copy(b[at:], content)
		end := int(blockCeil(int64(at + n)))
		clear(b[at+n : end])
		at = end
		return nil
	})
	if err != nil {
		panic(err)
	}
	return int64(at)
}

// benchOld returns old content without significant repetition.
func benchOld(rnd *rand.Rand) []byte {
	old := make([]byte, benchBytes)
	for i := 0; i < len(old); i += 16 {
		binary.LittleEndian.PutUint32(old[i:], rnd.Uint32())
		copy(old[i+4:], "some more text")
	}
	return old
}

// BenchmarkEncode packages 16 MiB of one kind of change, including decode-and-compare. MB/s is host
// bytes per elapsed time. core-MB/s is per CPU time of the packaging thread, which varies less on a
// busy machine.
func BenchmarkEncode(b *testing.B) {
	for _, w := range workloads {
		for _, s := range []Sensitivity{Fast, Balanced, Thorough} {
			b.Run(w.name+"/"+s.String(), func(b *testing.B) { benchEncode(b, Options{Sensitivity: s}, false, w.make) })
		}
		b.Run(w.name+"/behind", func(b *testing.B) { benchEncode(b, Options{}, true, w.make) })
	}
}

func benchEncode(b *testing.B, opt Options, hurry bool, make func(*rand.Rand, []byte) []Extent) {
	rnd := rand.New(rand.NewPCG(1, 2))
	old := benchOld(rnd)
	new := append([]byte(nil), old...)
	xs := make(rnd, new)
	n := int64(0)
	for _, x := range xs {
		n += x.Len
	}

	e := NewEncoder(opt)
	if hurry {
		e.SetEffort(Effort{Pressure: MaxPressure})
	}

	ch := []VolumeChange{{Volume: volumeID(1), Size: benchBytes, Extents: xs, Old: memView(old), New: memView(new)}}
	benchEpochs(b, e, ch, n)
}

// benchEpochs packages the same epoch of n host bytes again and again.
func benchEpochs(b *testing.B, e *Encoder, ch []VolumeChange, n int64) {
	wire := 0
	epoch := func() {
		wire = 0
		if _, err := e.Encode(context.Background(), ch, func(p pack.Pack) error { wire += len(p.Bytes); return nil }); err != nil {
			b.Fatal(err)
		}
	}

	if err := e.Prepare(context.Background(), ch); err != nil {
		b.Fatal(err)
	}

	epoch() // warm up the buffers
	b.SetBytes(n)
	b.ReportAllocs()

	begin, rounds := processTime(b), int64(0)
	for b.Loop() {
		epoch()
		rounds++
	}

	b.ReportMetric(float64(n*rounds)/1e6/(processTime(b)-begin).Seconds(), "core-MB/s")
	b.ReportMetric(float64(wire)/float64(n), "wire/host")
}

// processTime returns the CPU time of the process, because an epoch is packaged on other
// goroutines.
func processTime(b *testing.B) time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t); err != nil {
		b.Fatal(err)
	}
	return time.Duration(t.Nano())
}

// BenchmarkScattered packages an epoch of 64 MiB: 16,384 blocks spread over 1 GiB, every second one
// changed in a few locations, the others new.
func BenchmarkScattered(b *testing.B) {
	const blocks, step = 16384, 16
	rnd := rand.New(rand.NewPCG(1, 2))
	old, now := sparseView{}, sparseView{}
	var xs []Extent
	for i := range int64(blocks) {
		was, is := make([]byte, blockSize), make([]byte, blockSize)
		text(rnd, was)
		if copy(is, was); i%2 == 0 {
			fill(rnd, is[100:110])
			fill(rnd, is[3000:3020])
		} else {
			text(rnd, is)
		}
		old[i*step], now[i*step] = was, is
		xs = append(xs, Extent{Off: i * step * blockSize, Len: blockSize})
	}

	for _, s := range []Sensitivity{Fast, Balanced, Thorough} {
		b.Run(s.String(), func(b *testing.B) {
			ch := []VolumeChange{{
				Volume:  volumeID(1),
				Size:    blocks * step * blockSize,
				Extents: xs,
				Old:     old,
				New:     now,
			}}
			benchEpochs(b, NewEncoder(Options{Sensitivity: s}), ch, blocks*blockSize)
		})
	}
}

// sparseView holds blocks by index. Missing blocks read as zeroes.
type sparseView map[int64][]byte

func (v sparseView) ReadAt(p []byte, off int64) error {
	for len(p) > 0 {
		n := min(int64(len(p)), blockSize-off%blockSize)
		if b := v[off/blockSize]; b != nil {
			copy(p[:n], b[off%blockSize:])
		} else {
			clear(p[:n])
		}
		p, off = p[n:], off+n
	}
	return nil
}

// BenchmarkDecode decodes what BenchmarkEncode makes.
func BenchmarkDecode(b *testing.B) {
	for _, w := range workloads {
		b.Run(w.name, func(b *testing.B) {
			rnd := rand.New(rand.NewPCG(1, 2))
			old := benchOld(rnd)
			new := append([]byte(nil), old...)
			xs := w.make(rnd, new)
			ch := []VolumeChange{{
				Volume:  volumeID(1),
				Size:    benchBytes,
				Extents: xs,
				Old:     memView(old),
				New:     memView(new),
			}}

			_, packs := encodeAll(b, NewEncoder(Options{}), ch)
			to := Target{Old: func(ident.VolumeID) View { return memView(old) }, Emit: func(Chunk) error { return nil }}
			b.SetBytes(benchBytes)
			b.ReportAllocs()

			for b.Loop() {
				if err := Decode(context.Background(), Packs(packs...), to); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkSmallEpoch packages an epoch of two blocks, the usual one of an idle server.
func BenchmarkSmallEpoch(b *testing.B) {
	old, new, xs := sample()
	e := NewEncoder(Options{})

	ch := []VolumeChange{{
		Volume:  volumeID(1),
		Size:    int64(len(new)),
		Extents: xs[:2],
		Old:     memView(old),
		New:     memView(new),
	}}

	wire := 0
	b.ReportAllocs()

	for b.Loop() {
		wire = 0
		if _, err := e.Encode(context.Background(), ch, func(p pack.Pack) error { wire += len(p.Bytes); return nil }); err != nil {
			b.Fatal(err)
		}
	}

	b.ReportMetric(float64(wire), "wire-bytes")
}

// BenchmarkScan reads old content into the index, as after a restart. learn-ms is the longest time
// for which it blocks the Encoder.
func BenchmarkScan(b *testing.B) {
	const size = scanSubBlocks * minSubBlock
	old := make([]byte, size)
	fill(rand.New(rand.NewPCG(1, 2)), old)
	volumes := []VolumeChange{{Volume: volumeID(1), Size: size, Old: memView(old)}}
	b.SetBytes(size)

	begin, rounds, longest := processTime(b), int64(0), time.Duration(0)
	for b.Loop() {
		e := NewEncoder(Options{})
		s := e.Scan(volumes, size)
		for s.Read() {
		}
		at := processTime(b)
		e.AddScan(s)
		longest = max(longest, processTime(b)-at)
		rounds++
	}

	b.ReportMetric(float64(size*rounds)/1e6/(processTime(b)-begin).Seconds(), "core-MB/s")
	b.ReportMetric(longest.Seconds()*1000, "learn-ms")
}

// BenchmarkAnchors searches random bytes for the positions that are looked up.
func BenchmarkAnchors(b *testing.B) {
	content := make([]byte, anchorStep)
	fill(rand.New(rand.NewPCG(1, 2)), content)
	var x anchors
	b.SetBytes(anchorStep)
	b.ReportAllocs()
	for b.Loop() {
		x.search(content, 0, minSubBlock)
	}
}
