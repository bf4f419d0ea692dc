package system

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/tests/testenv"
)

// Full comparisons of a volume must skip holes, yet find a block among them. Reading these 8 TiB
// would take hours.
const (
	sparseBytes = 8 << 40
	strayBlock  = 5<<40 + 4096
)

var sparsePlaces = []int64{1 << 20, 3<<40 + 512, sparseBytes - 4096}

func TestVerifyOfASparseDisk(t *testing.T) {
	ctx := testContext(t, 5*time.Minute)
	disk := filepath.Join(t.TempDir(), "v.img")
	d := start(t, ctx, upSpec(t, "--volume", "v:8T", "--disk", "v:raw:"+disk))
	block := pattern(1, 4096)
	for _, off := range sparsePlaces {
		write(t, d, block, off)
	}

	waitDisks(t, ctx, d, "v")
	verified(t, ctx, d)

	f, err := os.OpenFile(disk, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}

	_, err = f.WriteAt(block, strayBlock)
	punched := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, sparsePlaces[0], 4096)
	if err := errors.Join(err, punched, f.Close()); err != nil {
		t.Fatal(err)
	}

	r, err := d.Client.Verify(ctx, "v", nil)
	if want := []api.Range{{Off: sparsePlaces[0], Len: 4096}, {Off: strayBlock, Len: 4096}}; err != nil || len(r.Disks) != 1 || !slices.Equal(r.Disks[0].Differ, want) {
		t.Fatalf("a standby disk with a block too many and one too few: %+v, %v", r, err)
	}
}

//weir:extra
func TestRestoreOfASparseVolume(t *testing.T) {
	ctx := testContext(t, 10*time.Minute)
	s := startSite(t, ctx, "--volume", "v:8T")
	first, block, zero := s.gateway, pattern(1, 4096), make([]byte, 4096)
	for _, off := range sparsePlaces {
		write(t, first, block, off)
	}

	whole := func(d *harness.Daemon) {
		t.Helper()
		for _, off := range sparsePlaces {
			reads(t, d, block, off)
		}
		reads(t, d, zero, strayBlock)
		verified(t, ctx, d)
		bytes := travelled(t, ctx, d)
		if t.Logf("%.0f bytes have travelled", bytes); bytes > 16<<20 {
			t.Error("want at most 16 MiB")
		}
	}

	waitDisks(t, ctx, first, "v")
	second := s.startGateway(t, ctx, "gw2")
	weir(t, ctx, s.provider, "group", "grant", "gw1/main", "--to", "gw2")
	weir(t, ctx, second, "group", "restore", "--from", "gw1/main")
	whole(second)

	write(t, second, block, strayBlock)
	write(t, second, zero, sparsePlaces[1])
	waitDisks(t, ctx, second, "v")

	testenv.Eventually(t, "the first gateway hears of it", func() error {
		if st, err := first.Client.Status(ctx); err != nil || len(st.Groups[0].Choices) == 0 {
			return errors.Join(err, errors.New("there is nothing to decide"))
		}
		return nil
	})

	weir(t, ctx, first, "group", "overwrite")
	waitDisks(t, ctx, first, "v")
	whole(first)

	weir(t, ctx, first, "snapshot", "create", "v@whole")
	weir(t, ctx, first, "volume", "delete", "v", "--drop-sessions", "--yes")
	weir(t, ctx, first, "restore", "main/v", "--at", "whole", "--yes")
	whole(first)
}
