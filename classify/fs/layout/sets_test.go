package layout

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/weirstor/weir/classify/fs/fstest"
)

func contentOf(t testing.TB, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

var setUUID = regexp.MustCompile(` [0-9a-f]{8}\b`)

// expectSets calls the disks a, b and so on, and compares the result without its UUIDs.
func expectSets(t *testing.T, want string, contents ...[]byte) {
	t.Helper()
	var disks []Disk
	for i, b := range contents {
		disks = append(disks, Disk{bytesView(b), string(rune('a' + i)), int64(len(b))})
	}
	sets, err := FindSets(disks)
	if got := setUUID.ReplaceAllString(fmt.Sprint(sets), ""); got != want || err != nil {
		t.Errorf("found %s (%v), want %s", got, err, want)
	}
}

func arrayMember(level int32, disks, member byte, content []byte) []byte {
	b := mdMember(int64(len(content))+128<<10, 4096, 8192, level, content)
	b[4096+92], b[4096+160] = disks, member
	return b
}

func TestVolumeGroupSets(t *testing.T) {
	paths := fstest.SpanningLVM(t)
	first, second := contentOf(t, paths[0]), contentOf(t, paths[1])
	swap := contentOf(t, paths[2])
	expectSets(t, `[{volume group "vg" [a b c] [] false}]`, first, second, swap)
	expectSets(t, `[{volume group "vg" [a b] [] false}]`, first, second)
	expectSets(t, `[{volume group "vg" [a b] [logical volume "vg/root"] false}]`, first, swap)
	expectSets(t, `[{volume group "vg" [a] [] false}]`, first, append([]byte("LUKS\xba\xbe"), make([]byte, 8186)...))
	expectSets(t, `[{RAID array [a b] [] false} {volume group "vg" [a b] [logical volume "vg/root"] false}]`,
		arrayMember(1, 2, 0, first), arrayMember(1, 2, 1, first))
}

func TestStackedLogicalVolumes(t *testing.T) {
	const below = `here { s { stripes = ["pv0", 0] } } gone { s { stripes = ["pv1", 0] } } pool { s { metadata = "here" pool = "gone" } }`
	for segment, broken := range map[string]bool{
		`type = "thin" thin_pool = "pool"`:                     true,
		`type = "cache" cache_pool = "gone" origin = "here"`:   true,
		`type = "striped" stripes = ["pv0", 0, "pv1", 0]`:      true,
		`type = "raid0" raid0_lvs = ["here", "gone"]`:          true,
		`type = "raid1" raids = ["gone", "here"]`:              false,
		`type = "snapshot" origin = "here" cow_store = "gone"`: false,
		`type = "thin" thin_pool = "top"`:                      false,
	} {
		s := &foundSet{vg: parseLVM(`physical_volumes { pv0 { id = "0" } pv1 { id = "1" } } logical_volumes { ` + below +
			` top { status = ["VISIBLE"] s { ` + segment + ` } } }`)}
		(&setFinder{pvs: []foundPV{{"0", "a"}}}).completeVG(s)
		if (len(s.Broken) > 0) != broken {
			t.Errorf("%s: broken are %q", segment, s.Broken)
		}
	}
}

func TestArraySets(t *testing.T) {
	expectSets(t, "[{RAID array [a] [RAID array] false}]", arrayMember(0, 2, 0, nil))
	expectSets(t, "[{RAID array [a] [RAID array] false}]", arrayMember(5, 3, 0, nil))
	expectSets(t, "[{RAID array [a b] [] false}]", arrayMember(5, 3, 0, nil), arrayMember(5, 3, 2, nil))

	d, err := zstd.NewReader(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()

	for _, version := range strings.Fields("0.90 1.0 1.1 1.2") {
		member, err := d.DecodeAll(contentOf(t, "testdata/md-"+version+".img.zst"), nil)
		if err != nil {
			t.Fatal(err)
		}
		expectSets(t, "[{RAID array [a] [] true}]", member)
	}
}

func TestBtrfsSets(t *testing.T) {
	a, b := fstest.Empty(t, 32<<20), fstest.Empty(t, 32<<20)
	fstest.Tool(t, "btrfs-progs", "mkfs.btrfs", "-q", "--mixed", "-d", "single", "-m", "single", a, b)
	expectSets(t, "[{Btrfs file system [a b] [] false}]", contentOf(t, a), contentOf(t, b))
	expectSets(t, "[{Btrfs file system [a] [Btrfs file system] false}]", contentOf(t, b))
}

func FuzzFindSets(f *testing.F) {
	f.Add(arrayMember(1, 2, 0, nil)[:8192], `pv0 { id = "0" } } logical_volumes { a { status = ["VISIBLE"] s { pool = "a" } }`)
	f.Fuzz(func(t *testing.T, start []byte, metadata string) {
		if _, err := FindSets([]Disk{{bytesView(start), "a", 1 << 20}, {bytesView(start), "b", int64(len(start))}}); err != nil {
			t.Fatal(err)
		}
		new(setFinder).completeVG(&foundSet{vg: parseLVM("physical_volumes { " + metadata)})
	})
}
