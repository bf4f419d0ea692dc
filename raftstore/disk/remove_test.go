package disk

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/ident"
)

func TestRemoveFileKeepsWhatOthersMayNeed(t *testing.T) {
	group := ident.GroupID{UUID: ident.UUID{1}}
	for name, c := range map[string]struct {
		change func(f *os.File, side *sidecar) error
		kept   bool
	}{
		"unchanged":     {func(*os.File, *sidecar) error { return nil }, false},
		"half removed":  {func(f *os.File, _ *sidecar) error { return os.Remove(f.Name()) }, false},
		"written":       {func(f *os.File, _ *sidecar) error { return f.Truncate(1) }, true},
		"in conflict":   {func(_ *os.File, s *sidecar) error { s.Phase = phaseConflict; return nil }, true},
		"another group": {func(_ *os.File, s *sidecar) error { s.Group.UUID[0]++; return nil }, true},
		"locked by QEMU": {func(f *os.File, _ *sidecar) error {
			return unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK, Start: 100, Len: 2})
		}, true},
	} {
		path := filepath.Join(t.TempDir(), "web.raw")
		f, err := os.Create(path)
		var st unix.Stat_t
		err = errors.Join(err, unix.Stat(path, &st))
		side := &sidecar{Phase: phaseClean, Group: group, To: stampOf(&st).inSidecar(group, true)}

		if RemoveFile(path, group) == nil {
			t.Fatal("a file without a sidecar was removed")
		}
		if err := errors.Join(err, c.change(f, side), side.store(vfs.Default, (&records{spec: Spec{Kind: Raw, Place: path}}).sidecarPath())); err != nil {
			t.Fatal(err)
		}

		err = errors.Join(RemoveFile(path, group), RemoveFile(path, group), f.Close())
		if left, _ := filepath.Glob(path + "*"); (err != nil) != c.kept || c.kept && len(left) != 2 || !c.kept && len(left) != 0 {
			t.Errorf("%s: %v is left (%v)", name, left, err)
		}
	}
}
