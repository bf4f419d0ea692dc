package system

import (
	"context"
	_ "embed"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/classify/origin"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

//go:embed testdata/arrays.sh
var arraysScript string

var updateArrays = flag.Bool("update-arrays", false, "TestArrayMembers regenerates the fixtures of classify/fs/layout")

// arraysRecipe describes a guest with mdadm.
var arraysRecipe = guest.Recipe{
	Kernel:   guest.Default.Kernel,
	Modules:  []string{"virtio_pci", "virtio_blk", "virtio-rng", "raid1", "crc32c-intel"},
	Programs: []string{"mdadm", "mke2fs"},
	Packages: []string{"busybox-static", "mdadm", "e2fsprogs", "libc6"},
}

// arrayVersions are the formats of MD's metadata, in the order of the script.
var arrayVersions = []string{"0.90", "1.0", "1.1", "1.2"}

// arrayBytes is the size of a member. It is not a power of two, so that a guess cannot find
// metadata stored at the end.
const arrayBytes = 8<<20 + 136<<10

// TestArrayMembers creates Linux mirrors with each possible location of the MD metadata. The files
// must be found on both members.
//
//weir:full-only
func TestArrayMembers(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "mdadm", "mke2fs", "busybox")
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, 10*time.Minute)
	image := imageOf(t, ctx, arraysRecipe)

	dir := t.TempDir()
	var members, args []string
	for i := range 2 * len(arrayVersions) {
		path := filepath.Join(dir, fmt.Sprintf("member%d", i))
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(path, arrayBytes); err != nil {
			t.Fatal(err)
		}
		members = append(members, path)
		args = append(args, "-drive", "file="+path+",if=virtio,format=raw")
	}

	out, err := image.Run(ctx, guest.Config{
		Output: &progressLog{t: t, source: "guest"},
		Script: arraysScript,
		Args:   args,
	})
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(out, fmt.Sprintf("made %d", len(arrayVersions))) {
		t.Fatalf("the guest says %q", out)
	}

	for i, path := range members {
		version := arrayVersions[i/2]
		view := fstest.Open(t, path) // compared with an empty volume, all its files are new
		_, tree, err := origin.ReadChanged(context.Background(), origin.Moment{View: view}, origin.Moment{View: view, Size: arrayBytes}, nil)
		if err != nil {
			t.Fatal(err)
		}

		files := map[string]*origin.File{}
		tree.SplitByOrigin(0, arrayBytes, func(o origin.Origin, _, _ int64) {
			if o.File != nil {
				_, name, _ := strings.Cut(o.File.Path(), "/folder/") // the path may begin with the member or its mount point
				files["/folder/"+name] = o.File
			}
		})

		for k := 1; k <= 3; k++ {
			name, want := fmt.Sprintf("/folder/file%d", k), int64(len(fmt.Sprintf("file %d on %s\n", k, version)))
			if f := files[name]; f == nil || f.Size != want {
				t.Errorf("version %s, member %d, %q: %s is %+v", version, i%2, tree.FileSystem(), name, f)
			}
		}

		if *updateArrays && i%2 == 1 {
			saveArray(t, path, version)
		}
	}
}

// saveArray writes a member to the fixtures.
func saveArray(t *testing.T, path, version string) {
	t.Helper()
	root, err := harness.Root()
	if err != nil {
		t.Fatal(err)
	}

	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(root, "classify/fs/layout/testdata", "md-"+version+".img.zst"), e.EncodeAll(b, nil), 0o644); err != nil {
		t.Fatal(err)
	}
}
