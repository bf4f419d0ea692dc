package classify

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"
)

func TestTagHoldsItsParts(t *testing.T) {
	for c := range Class(NumClasses) {
		for r := range Region(NumRegions) {
			for _, seq := range []bool{false, true} {
				tag := MakeTag(c, r, seq)
				if tag.Class() != c || tag.Region() != r || tag.Sequential() != seq {
					t.Errorf("%v holds %v, %v, %v; want %v, %v, %v", tag, tag.Class(), tag.Region(), tag.Sequential(), c, r, seq)
				}
			}
		}
	}
}

// TestAnyByteIsATag decodes all 256 tags, because a log record may hold any byte.
func TestAnyByteIsATag(t *testing.T) {
	for i := range 256 {
		tag := Tag(i)
		if tag.Class() >= NumClasses || tag.Region() >= NumRegions || tag.String() == "" {
			t.Errorf("tag %#02x is %v", i, tag)
		}
		if e := tag.Estimate(8192); e < 0 || e > 8192 {
			t.Errorf("tag %#02x: estimate of 8192 bytes is %d", i, e)
		}
	}
}

func randomBytes(n int) []byte {
	p := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(p) // never fails
	return p
}

func TestTagsWithoutHistory(t *testing.T) {
	b := &builder{size: 1 << 30}
	b.add(0, 1<<30, Data)
	b.add(1<<20, 1<<20, InodeTable)
	tagger, random := NewTagger(), randomBytes(128<<10)
	tagger.SetMap(b.build("x"))

	for _, c := range []struct {
		name string
		p    []byte
		off  int64
		want Tag // its low byte
		bulk bool
	}{
		{"zeroes", make([]byte, 64<<10), 0, MakeTag(ZeroBlock, Data, false), false},
		{"zeroes of no whole page", make([]byte, 5000), 100, MakeTag(ZeroBlock, Data, false), false},
		{"128 KiB", random, 9 << 20, MakeTag(LargeData, Data, false), true},
		{"a stream", random[:32<<10], 9<<20 + 128<<10, MakeTag(LargeData, Data, true), true},
		{"32 KiB elsewhere", random[:32<<10], 5 << 20, MakeTag(LargeData, Data, false), false},
		{"inodes", random[:4096], 1<<20 + 8192, MakeTag(MetadataOnly, InodeTable, false), false},
		{"beyond the map", random, 2 << 30, MakeTag(LargeData, Unknown, false), true},
		{"nothing", nil, 7, MakeTag(ZeroBlock, Data, false), false},
	} {
		if got := tagger.Tag(c.p, c.off); got&0xff != c.want || got.Bulk() != c.bulk {
			t.Errorf("%s: tag is %v, want %v; bulk is %v", c.name, got, c.want, got.Bulk())
		}
	}

	if got := tagger.TagZero(1<<20, 1<<30); got != MakeTag(ZeroBlock, InodeTable, false) || got.Estimate(1<<30) != 0 {
		t.Errorf("a discard is %v", got)
	}
}

// The same writes are tagged by their recent outcomes, even in areas that have no history.
func TestTaggerCalibratesItself(t *testing.T) {
	tagger, page, off := NewTagger(), randomBytes(8192), int64(0)
	for _, c := range []Outcome{{Class: SmallData, Sent: 100}, {Class: LargeData, Sent: 8000}} {
		for range 6 {
			off += 1 << 36
			c.Off, c.Len, c.Tag = off, 8192, tagger.Tag(page, off)
			tagger.Learn(slices.Values([]Outcome{c}))
		}
		if got := float32(c.Tag.Estimate(8192)); c.Tag.Class() != c.Class || got < 0.9*c.Sent || got > 1.1*c.Sent {
			t.Errorf("the tag is %v with %v bytes, want %v with %v", c.Tag, got, c.Class, c.Sent)
		}
	}

	for _, n := range []int{1, 7, 8, 9, 511, 4096} {
		if allocations := testing.AllocsPerRun(10, func() { tagger.Tag(page[:n], off-3) }); allocations != 0 {
			t.Errorf("tagging %d bytes allocates %v times", n, allocations)
		}
	}
}

// TestTagWhileLearning tags writes while the map and the history are replaced, for the race
// detector.
func TestTagWhileLearning(t *testing.T) {
	tagger := NewTagger()
	p := make([]byte, 4096)
	p[0] = 1

	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			for k := range int64(500) {
				tagger.Learn(slices.Values([]Outcome{{Off: k << 12, Len: 4096, Tag: tagger.Tag(p, k<<12+int64(i))}}))
				tagger.SetMap((&builder{size: 1 << 20}).build("x"))
			}
		})
	}

	wg.Wait()
}

func TestNames(t *testing.T) {
	b, err := json.Marshal(map[Class]Class{MetadataOnly: ZeroBlock})
	if err != nil || string(b) != `{"MetadataOnly":"ZeroBlock"}` {
		t.Errorf("%s, %v", b, err)
	}
	if s := Class(9).String() + Region(99).String(); s != "Class(9)Region(99)" {
		t.Error(s)
	}
	if s := MakeTag(SmallData, Journal, true).String(); s != "SmallData/journal/seq" {
		t.Error(s)
	}
}

func processorNanos() int64 {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // the arguments are valid
	return u.Utime.Nano() + u.Stime.Nano()
}

func BenchmarkTag(b *testing.B) {
	bld := &builder{size: 1 << 40}
	for i := range int64(8192) {
		bld.add(i<<27, 1<<20, InodeTable)
	}

	tagger := NewTagger()
	tagger.SetMap(bld.build("x"))

	for name, p := range map[string][]byte{
		"zero 4K":  make([]byte, 4096),
		"data 4K":  randomBytes(4096),
		"data 64K": randomBytes(64 << 10),
	} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(p)))
			b.ReportAllocs()

			tagger.Learn(slices.Values([]Outcome{{
				Off:   1 << 20,
				Len:   1 << 30,
				Tag:   tagger.Tag(p, 1<<20),
				Class: SmallData,
			}}))

			before := processorNanos()
			defer func() { b.ReportMetric(float64(processorNanos()-before)/float64(b.N), "cpu-ns/op") }()

			for i := int64(0); b.Loop(); i++ {
				tagger.Tag(p, i*7919<<12&(1<<40-1))
			}
		})
	}
}
