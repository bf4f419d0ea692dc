package system

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestProviderPutBack rolls the provider's part of a data directory back, as restoring a backup or
// a VM snapshot does. Hosts keep writing, the provider gets all data again, and the rollback is
// reported. The printed advice brings the standby disk up to date.
func TestProviderPutBack(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	dir := t.TempDir()
	standby := filepath.Join(t.TempDir(), "a.img")
	d := start(t, ctx, harness.Spec{
		Binary: weirBinary,
		Data:   filepath.Join(dir, "data"),
		Log:    filepath.Join(dir, "log"),
		Args:   []string{"up", "--volume", "a:32M", "--disk", "a:raw:" + standby, "--nbd", "127.0.0.1:0", "--iscsi", "off", "--admin", "127.0.0.1:0"},
	})

	write := func(seed uint64, off int64) {
		t.Helper()
		c := dialNBD(t, d, "a")
		defer func() { _ = c.Close() }()
		if err := c.WriteAt(pattern(seed, 1<<20), off, true); err != nil {
			t.Fatal(err)
		}
		weir(t, ctx, d, "wait", "a")
	}

	restart := func() {
		t.Helper()
		var err error
		if d, err = d.Restart(ctx); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { checkEnd(t, d) })
	}

	write(1, 0)
	if err := d.Stop(); err != nil {
		t.Fatal(err)
	}

	provider, before := filepath.Join(dir, "data", "provider"), filepath.Join(dir, "before")
	if err := os.CopyFS(before, os.DirFS(provider)); err != nil {
		t.Fatal(err)
	}

	restart()
	write(2, 0)
	if err := d.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(provider); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(before, provider); err != nil {
		t.Fatal(err)
	}

	restart()
	id := inConflict(t, ctx, d, standby)[standby] // the disk holds a point that the node has lost
	wants(t, weir(t, ctx, d, "disk", "conflict", "show"), "--keep ours")
	weir(t, ctx, d, "disk", "conflict", "resolve", id, "--keep", "ours")
	write(3, 4<<20)
	sameAsVolume(t, d, "a", standby)
	verified(t, ctx, d)
	told := false
	listening, stop := context.WithTimeout(ctx, time.Minute)
	defer stop()

	err := d.Client.Events(listening, func(e api.Event) {
		if e.Kind == "group.cluster_went_back" {
			told = true
			stop()
		}
	}, func(api.Status) {})

	if !told {
		t.Errorf("nobody is told what happened: %v", err)
	}

	testenv.Eventually(t, "the health is ok", func() error {
		h, err := d.Client.Health(ctx)
		if err == nil && h.State != api.HealthOK {
			return fmt.Errorf("%+v", h)
		}
		return err
	})
}
