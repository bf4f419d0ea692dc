package blocksync_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/blocksync/pointtest"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
	"github.com/weirstor/weir/tests/testenv"
)

// memory is a disk that is followed by a hole.
type memory []byte

func (m memory) ReadAt(p []byte, off int64) error {
	clear(p[copy(p, m[min(off, int64(len(m))):]):])
	return nil
}
func (m memory) WriteAt(p []byte, off int64) error { copy(m[off:][:len(p)], p); return nil }
func (m memory) Zero(off, n int64) error           { clear(m[off:][:n]); return nil }
func (m memory) Flush() error                      { return nil }
func (m memory) DataFrom(off, end int64) int64 {
	if off >= int64(len(m)) {
		return end
	}
	return off
}

func random(seed byte, n int) memory {
	m := make(memory, n)
	rand.NewChaCha8([32]byte{seed}).Read(m)
	return m
}

// changed returns a copy of m in which some ranges are overwritten or zeroed, and the number of
// blocks that differ.
func changed(rng *rand.Rand, m memory) (c memory, blocks int64) {
	c = slices.Clone(m)
	for i := range 40 {
		part := c[rng.IntN(len(c)):]
		if part = part[:min(len(part), 1<<rng.IntN(17))]; i%3 == 0 {
			clear(part)
		} else {
			copy(part, random(byte(rng.Int()), len(part)))
		}
	}

	c[len(c)-1]++
	for off := 0; off < len(c); off += leaf.BlockSize {
		if end := min(off+leaf.BlockSize, len(c)); !bytes.Equal(c[off:end], m[off:end]) {
			blocks++
		}
	}

	return c, blocks
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func commit(p *pointtest.Provider, content memory, near blocksync.Reader) (*blocksync.Source, *rpc.Point) {
	info := p.Commit(map[string][]byte{"v": content})
	return must(blocksync.NewSource(p, info.Point, info.Volumes[0], near)), info.Point
}

func quiet(int64) {}

func TestOnlyDifferencesAreFetched(t *testing.T) {
	p, rng, disk := &pointtest.Provider{}, testenv.Rand(t), random(1, 6<<20+512)
	first, blocks := changed(rng, disk)
	a, since := commit(p, first, nil)
	d := must(a.Compare(t.Context(), disk, quiet))

	if p.Bytes.Load() > int64(len(disk))/1000 {
		t.Errorf("the comparison took %d bytes", p.Bytes.Load())
	}

	must(a.Apply(t.Context(), disk, d, quiet))
	if !bytes.Equal(disk, first) || d.Bytes() != blocks*leaf.BlockSize || a.Received() > d.Bytes() {
		t.Fatalf("%d blocks differed; found %d bytes, and received %d", blocks, d.Bytes(), a.Received())
	}

	second, blocks := changed(rng, first)
	b, newer := commit(p, second, nil)
	d = must(b.CompareSince(t.Context(), disk, since, a.State(), a.Scheme()))
	must(b.Apply(t.Context(), disk, d, quiet))

	if !bytes.Equal(disk, second) || d.Compared != blocks*leaf.BlockSize {
		t.Fatalf("%d blocks changed, and %d bytes were compared", blocks, d.Compared)
	}

	d = must(a.CompareSince(t.Context(), disk, newer, b.State(), b.Scheme()))
	must(a.Apply(t.Context(), disk, d, quiet))
	if !bytes.Equal(disk, first) || d.Compared != blocks*leaf.BlockSize {
		t.Fatalf("%d blocks were undone, and %d bytes were compared", blocks, d.Compared)
	}
}

func TestEqualShortHashes(t *testing.T) {
	disk := make(memory, 3*leaf.BlockSize)
	want := slices.Clone(disk)
	want[8] = 1
	for n, short := uint64(1), uint16((leaf.Key{}).Of(want[:leaf.BlockSize])); uint16((leaf.Key{}).Of(disk[:leaf.BlockSize])) != short; n++ {
		binary.LittleEndian.PutUint64(disk, n)
	}
	s, _ := commit(&pointtest.Provider{}, want, nil)
	if d := must(s.Compare(t.Context(), disk, quiet)); d.Bytes() != leaf.BlockSize {
		t.Errorf("%d bytes differ", d.Bytes())
	}
}

func TestHolesCostNothing(t *testing.T) {
	p, disk := &pointtest.Provider{}, random(1, 1<<20)
	info := p.Commit(map[string][]byte{"v": disk})
	info.Volumes[0].Size = 3 << 40
	s := must(blocksync.NewSource(p, info.Point, info.Volumes[0], nil))
	if d := must(s.Compare(t.Context(), disk, quiet)); !s.Equal(d) || p.Bytes.Load() > 4096 {
		t.Errorf("%d bytes differ, and %d were sent", d.Bytes(), p.Bytes.Load())
	}
}

func TestNearContentIsChecked(t *testing.T) {
	near := random(1, 5<<20+512)
	want, blocks := changed(testenv.Rand(t), near)
	s, _ := commit(&pointtest.Provider{}, want, near)
	got := make([]byte, len(want)-100)
	if err := s.ReadAt(t.Context(), got, 100); err != nil || !bytes.Equal(got, want[100:]) || s.Received() > blocks*leaf.BlockSize {
		t.Errorf("received %d bytes for %d blocks: %v", s.Received(), blocks, err)
	}
}

// forgetful is a disk that loses its writes.
type forgetful struct{ memory }

func (forgetful) WriteAt([]byte, int64) error { return nil }

func TestWritesAreReadBack(t *testing.T) {
	disk := forgetful{random(1, 1<<16)}
	s, _ := commit(&pointtest.Provider{}, random(2, 1<<16), nil)
	if _, err := s.Apply(t.Context(), disk, must(s.Compare(t.Context(), disk, quiet)), quiet); !errors.Is(err, blocksync.ErrMismatch) {
		t.Errorf("got %v", err)
	}
}

func TestLostBlocksAreNamed(t *testing.T) {
	p := &pointtest.Provider{Damaged: ranges.Set{{Off: 0, Len: 4096}, {Off: 40960, Len: 8192}}, Scrubbed: true}
	want, disk := random(1, 1<<20), random(2, 1<<20)
	copy(disk, want[:4096]) // the disk still has this damaged block
	poison.Fill(pointtest.VolumeID("v"), want[66048:][:1024])

	s, _ := commit(p, want, nil)
	d := must(s.Compare(t.Context(), disk, quiet))
	known, lost := must(s.KnownLost(t.Context(), d)), must(s.Apply(t.Context(), disk, d, quiet))
	for _, r := range lost {
		clear(want[r.Off:r.End()])
	}

	if !slices.Equal(known, p.Damaged[1:]) || !slices.Equal(lost, ranges.Set{p.Damaged[1], {Off: 66048, Len: 1024}}) || !bytes.Equal(disk, want) {
		t.Errorf("known %v, lost %v", known, lost)
	}
}

// destination returns m as a Destination that adds its progress to done.
func (m memory) destination(done *int64) blocksync.Destination {
	return blocksync.Destination{
		Size:     int64(len(m)),
		DataFrom: m.DataFrom,
		Read:     m.ReadAt,
		Progress: func(n int64) { *done += n },
		Write: func(off, n int64, data []byte) error {
			if n > blockdiff.RunBytesMax {
				return errors.New("the write is too long")
			}
			return errors.Join(m.Zero(off, n), m.WriteAt(data, off))
		},
	}
}

// A volume that has grown returns to an older point, with and without the list of changes.
func TestSyncToOlderPoint(t *testing.T) {
	p, before := &pointtest.Provider{}, random(1, 3<<20+512)
	after, _ := changed(testenv.Rand(t), slices.Concat(before, random(2, 2<<20)))
	a, since := commit(p, before, nil)
	b, _ := commit(p, after, nil)
	listed := must(b.ChangesSince(t.Context(), since))
	listed.State = b.State()

	for changes, total := range map[*blocksync.Changes]int64{nil: int64(len(after)), listed: listed.Bytes} {
		disk, done := slices.Clone(after), int64(0)
		err := a.Sync(t.Context(), disk.destination(&done), changes)
		if err != nil || !bytes.Equal(disk, slices.Concat(before, make(memory, 2<<20))) || done != total {
			t.Errorf("with changes %t: progress %d of %d: %v", changes != nil, done, total, err)
		}
	}

	if err := a.Sync(t.Context(), after.destination(new(int64)), &blocksync.Changes{State: b.State()}); !errors.Is(err, blocksync.ErrMismatch) {
		t.Errorf("with incomplete changes: %v", err)
	}
}

func TestSyncWithDamage(t *testing.T) {
	p, want, disk := &pointtest.Provider{}, random(1, 1<<16), random(2, 1<<16)
	s, _ := commit(p, want, nil)
	dst := disk.destination(new(int64))
	dst.Read = func([]byte, int64) error { return &target.MediumError{Err: target.ErrIO} }
	if err := s.Sync(t.Context(), dst, nil); err != nil || !bytes.Equal(disk, want) {
		t.Errorf("an unreadable destination was not rewritten: %v", err)
	}
	p.Damaged.Add(8192, 4096)
	if err := s.Sync(t.Context(), dst, nil); !errors.Is(err, rpc.ErrDamaged) {
		t.Errorf("a lost block was accepted: %v", err)
	}
}

func TestReadPointIsCompressed(t *testing.T) {
	text := bytes.Repeat([]byte("one more line\n"), 10_000)
	p := &pointtest.Provider{}
	info := p.Commit(map[string][]byte{"v": text})
	for _, x := range []target.Range{{Len: int64(len(text))}, {Off: 4095, Len: 2}, {Off: 5000, Len: 70_000}, {Off: 7}} {
		request := &rpc.ReadPointRequest{
			Point:  info.Point,
			Volume: info.Volumes[0].Volume,
			Offset: x.Off,
			Length: uint32(x.Len),
		}
		if got := must(blocksync.NewProviderClient(p).ReadPoint(t.Context(), request)); !bytes.Equal(got.Data, text[x.Off:x.End()]) {
			t.Errorf("%v has other content", x)
		}
	}

	if p.Bytes.Load() > 2000 {
		t.Errorf("the reads took %d bytes", p.Bytes.Load())
	}
}

// crossLinked is a disk on which a write beyond the first block also overwrites that block.
type crossLinked struct{ memory }

func (c crossLinked) WriteAt(p []byte, off int64) error {
	copy(c.memory, p)
	return c.memory.WriteAt(p, off)
}

func TestWriteThatDestroysAnEarlierOne(t *testing.T) {
	want, disk := random(1, 3*leaf.BlockSize), crossLinked{make(memory, 3*leaf.BlockSize)}
	clear(want[leaf.BlockSize:][:leaf.BlockSize])
	s, _ := commit(&pointtest.Provider{}, want, nil)
	if _, err := s.Apply(t.Context(), disk, must(s.Compare(t.Context(), disk, quiet)), quiet); !errors.Is(err, blocksync.ErrMismatch) {
		t.Errorf("got %v", err)
	}
}
