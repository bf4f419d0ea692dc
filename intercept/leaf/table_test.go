package leaf_test

import (
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/internal/spec"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/target/crc32c"
)

func TestTableSpecification(t *testing.T) {
	got, err := spec.Constants("../../docs/dev/formats/write-log.md", "leaf.")
	if err != nil {
		t.Fatal(err)
	}

	want := map[string]int{
		"TableVersion":     leaf.TableVersion,
		"TableHeaderBytes": leaf.TableHeaderBytes,
		"EntryBytes":       leaf.EntryBytes,
		"SectorEntries":    leaf.SectorEntries,
		"PageEntries":      leaf.PageEntries,
	}

	if !maps.Equal(got, want) {
		t.Errorf("the specification says %v, the code %v", got, want)
	}
}

// newTable returns a table on a file in memory.
func newTable(t *testing.T, zeroKnown bool) (*leaf.Table, *vfstest.Mem, vfs.File) {
	t.Helper()
	fs := vfstest.NewMem(1)
	f, err := fs.Create("/t")
	if err != nil {
		t.Fatal(err)
	}

	absent := leaf.DefaultUnknown
	if zeroKnown {
		absent = leaf.DefaultZero
	}

	table, err := leaf.CreateTable(f, absent)
	if err != nil {
		t.Fatal(err)
	}
	return table, fs, f
}

// Stored entries are read back unchanged. Other entries are unknown or zero, depending on the
// default.
func TestTableEntries(t *testing.T) {
	block := make([]byte, leaf.BlockSize)
	for i := range block {
		block[i] = byte(rand.Uint32() | 1)
	}

	some := leaf.Key{}.Of(block)
	for _, zeroKnown := range []bool{false, true} {
		table, _, f := newTable(t, zeroKnown)
		if err := errors.Join(table.Store([]leaf.Leaf{some, 0, ^leaf.Leaf(0), leaf.Bad}, 1000), table.Sync()); err != nil {
			t.Fatal(err)
		}

		table, err := leaf.OpenTable(f, table.Mark())
		if err != nil {
			t.Fatal(err)
		}

		e := make([]leaf.Entry, 2000)
		if err := table.Load(e, 0); err != nil {
			t.Fatal(err)
		}

		for i, c := range []struct {
			e    leaf.Entry
			l    leaf.Leaf
			want bool
		}{
			{e[1000], some, true}, {e[1000], some + 1, false}, {e[1000], 0, false},
			{e[1001], 0, true}, {e[1001], some, false},
			{e[1002], ^leaf.Leaf(0), true}, {e[1002], 0, false},
			{e[1003], 0, false}, {e[1003], leaf.Bad, false}, {e[1003], ^leaf.Leaf(0), false},
			{e[999], 0, true}, {e[999], some, !zeroKnown},
			{e[1999], 0, true}, {e[1999], some, !zeroKnown},
		} {
			if got := c.e.Matches(c.l); got != c.want {
				t.Errorf("zero known %v, case %d: %v", zeroKnown, i, got)
			}
		}

		if !e[1003].Bad() || e[1002].Bad() {
			t.Errorf("bad: %v and %v", e[1003].Bad(), e[1002].Bad())
		}

		var scanned []int64
		err = table.Scan(0, 1003, func(i int64, e leaf.Entry) bool {
			scanned = append(scanned, i)
			return e.Set()
		})
		if err != nil || !slices.Equal(scanned, []int64{1000, 1001, 1002}) {
			t.Errorf("scanned %v, %v", scanned, err)
		}
		if e[1].Known != zeroKnown || !e[1000].Known {
			t.Errorf("zero known %v: known %v and %v", zeroKnown, e[1].Known, e[1000].Known)
		}
	}
}

// A header that is damaged or missing is refused.
func TestTableHeader(t *testing.T) {
	for _, off := range []int64{0, 9, 13, 16, 4000} {
		_, fs, f := newTable(t, true)
		if err := fs.Corrupt("/t", off, 2); err != nil {
			t.Fatal(err)
		}
		if _, err := leaf.OpenTable(f, leaf.Mark{}); !errors.Is(err, leaf.ErrTable) {
			t.Errorf("byte %d changed: %v", off, err)
		}
	}

	f, err := vfstest.NewMem(1).Create("/t")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := leaf.OpenTable(f, leaf.Mark{}); !errors.Is(err, leaf.ErrTable) {
		t.Errorf("empty file: %v", err)
	}
}

// stored returns all entries of a table that are set.
func stored(t *testing.T, table *leaf.Table) map[int64]leaf.Leaf {
	t.Helper()
	got := make(map[int64]leaf.Leaf)
	err := table.Scan(0, 1<<40, func(i int64, e leaf.Entry) bool {
		if got[i], _ = e.Leaf(); e.Bad() {
			got[i] = leaf.Bad
		}
		return true
	})
	if err != nil {
		t.Fatal(err)
	}
	return got
}

// countingFile counts the bytes that are read from a file.
type countingFile struct {
	*os.File
	read int
}

func (f *countingFile) Datasync() error { return nil }

func (f *countingFile) ReadAt(p []byte, off int64) (int, error) {
	f.read += len(p)
	return f.File.ReadAt(p, off)
}

// The table of a volume of 64 TiB keeps scattered entries across syncs and restarts, and opening it
// reads only its index.
func TestLargeTable(t *testing.T) {
	const blocks, rounds, perRound = 64 << 40 / leaf.BlockSize, 6, 200
	file, err := os.Create(filepath.Join(t.TempDir(), "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	f, rng, want := &countingFile{File: file}, rand.New(rand.NewPCG(1, 2)), make(map[int64]leaf.Leaf)
	table, err := leaf.CreateTable(f, leaf.DefaultZero)
	for round := 0; round < rounds && err == nil; round++ {
		for range perRound {
			block, l := rng.Int64N(blocks), leaf.Leaf(1+rng.Uint32())
			want[block], err = l, errors.Join(err, table.Store([]leaf.Leaf{l}, block))
		}
		if err = errors.Join(err, table.Sync()); err == nil && round%2 == 1 {
			f.read = 0
			table, err = leaf.OpenTable(f, table.Mark())
		}
	}

	if err != nil {
		t.Fatal(err)
	}
	if limit := 2*leaf.TableHeaderBytes + rounds*perRound*leaf.EntryBytes; f.read > limit {
		t.Errorf("opening read %d bytes, want at most %d", f.read, limit)
	}
	if err := table.StoreZero(blocks/4, blocks/2); err != nil {
		t.Fatal(err)
	}

	maps.DeleteFunc(want, func(block int64, _ leaf.Leaf) bool { return block >= blocks/4 && block < blocks/4*3 })
	if got := stored(t, table); !maps.Equal(got, want) {
		t.Errorf("the table has %d entries, which differ from the %d that were stored", len(got), len(want))
	}
}

// A lost page is damage and not a run of empty entries, and an older copy of the file is refused.
func TestTableNoticesLoss(t *testing.T) {
	table, fs, f := newTable(t, true)
	if err := errors.Join(table.Store([]leaf.Leaf{1}, 7), table.Sync(), fs.SyncDir("/")); err != nil {
		t.Fatal(err)
	}

	older, err := fs.IfPowerLost().Open("/t")
	if err = errors.Join(err, table.Store([]leaf.Leaf{2}, 8), table.Sync()); err != nil {
		t.Fatal(err)
	}
	if _, err := leaf.OpenTable(older, table.Mark()); !errors.Is(err, leaf.ErrTable) {
		t.Errorf("older copy: %v", err)
	}
	if err := f.Punch(leaf.EntryOffset(0), 4096); err != nil {
		t.Fatal(err)
	}
	if _, err := table.Find(0, 100, leaf.Entry.Set); !errors.Is(err, leaf.ErrTable) {
		t.Errorf("zeroed page: %v", err)
	}
}

// version1 returns the header of a table in format 1, in which blocks without an entry are zero.
func version1() []byte {
	b := make([]byte, leaf.TableHeaderBytes)
	copy(b, "WEIRLEAF")
	b[8], b[16] = 1, 1
	binary.LittleEndian.PutUint32(b[12:], crc32c.SumBlanked(b, 12))
	return b
}

func TestUpgrade(t *testing.T) {
	want := map[int64]leaf.Leaf{0: 5, 503: 6, 504: leaf.Bad, 512: 0, 100_000: 7}
	old := append(version1(), make([]byte, 100_001*leaf.EntryBytes)...)
	for block, l := range want {
		if l == 0 {
			l = ^l
		}
		binary.LittleEndian.PutUint64(old[leaf.TableHeaderBytes+block*leaf.EntryBytes:], uint64(l))
	}

	from, to := fileWith(t, old), fileWith(t, nil)
	if _, err := leaf.Upgrade(to, from); err != nil {
		t.Fatal(err)
	}

	version, mark, err := leaf.Inspect(to)
	if err != nil || version != leaf.TableVersion {
		t.Fatalf("version %d, %v", version, err)
	}

	table, err := leaf.OpenTable(to, mark)
	if err != nil {
		t.Fatal(err)
	}
	if got := stored(t, table); !maps.Equal(got, want) || table.Default() != leaf.DefaultZero {
		t.Errorf("entries %v with the default %q, want %v", got, table.Default(), want)
	}
}

func fileWith(t *testing.T, content []byte) vfs.File {
	t.Helper()
	f, err := vfstest.NewMem(1).Create("/t")
	if err == nil {
		_, err = f.WriteAt(content, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func FuzzTable(f *testing.F) {
	f.Add(append(version1(), 1, 2, 3, 4, 5, 6, 7, 8, 9))
	f.Fuzz(func(t *testing.T, b []byte) {
		file := fileWith(t, b)
		dumped := leaf.Dump(io.Discard, file)
		if version, _, err := leaf.Inspect(file); err == nil && version == 1 {
			if _, err := leaf.Upgrade(fileWith(t, nil), file); err != nil || dumped != nil {
				t.Errorf("a table in format 1 with a valid header: %v, %v", err, dumped)
			}
		}
	})
}
