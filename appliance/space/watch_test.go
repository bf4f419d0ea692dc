package space

import (
	"os"
	"path/filepath"
	"reflect"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

func TestForecastOfAFileSystem(t *testing.T) {
	testenv.NeedRoot(t, "mount a small file system")
	dir, now := t.TempDir(), time.Now()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=3M"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })

	file := filepath.Join(dir, "disk.raw")
	places := []Place{{Path: file, Use: api.SpaceStandby}, {Path: dir, Use: api.SpaceScratch}, {Path: dir, Use: api.SpaceStandby},
		{Path: "/dev/null", Use: api.SpaceStandby}, {Path: "/dev", Use: api.SpaceStandby}, {Path: "nbd://host/disk", Use: api.SpaceStandby}, {Path: "", Use: api.SpaceClones}}
	var w Watch
	for i := range 2 {
		if err := os.WriteFile(file, make([]byte, i<<20), 0o600); err != nil {
			t.Fatal(err)
		}
		<-w.startProbes(places) // on a busy machine, Measure may not wait long enough
		w.Measure(now.Add(time.Duration(i)*64*time.Second), places)
	}

	want := []api.Space{{
		Path:         dir,
		Uses:         []string{api.SpaceStandby, api.SpaceScratch},
		SizeBytes:    3 << 20,
		FreeBytes:    2 << 20,
		ReserveBytes: 1 << 20,
		GrowthBytes:  16 << 10,
		FullSeconds:  128,
	}}

	if got := w.Latest(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}

	for hour := range time.Duration(24) {
		w.Measure(now.Add((hour+1)*time.Hour), places)
	}

	if days := w.LongTerm()[0].FullSeconds / 86400; days < 1.99 || days > 2.01 {
		t.Errorf("2 MiB last for %v days at 1 MiB a day", days)
	}
}
