package appliance

import (
	"errors"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/gateway/group/settings"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/tests/testenv"
)

// TestGroupMode changes the mode of a running gateway, flushes in that mode, loses the provider and
// restarts.
func TestGroupMode(t *testing.T) {
	c := testConfig(t)
	c.Epoch = config.Duration(time.Hour) // only a flush seals
	c.Volumes = []config.Volume{{Name: "v", Size: 8 << 20, BlockSize: 512}}

	s := start(t, api.RoleAll, c)
	for name, m := range map[string]api.GroupMode{
		"unknown mode":       {Mode: "half"},
		"async with a limit": {Mode: api.ModeAsync, DegradeAfter: 1},
		"negative limit":     {Mode: api.ModeSync, DegradeAfter: -1},
		"huge limit":         {Mode: api.ModeSync, DegradeAfter: 1e9},
	} {
		if _, err := s.groupControl.SetGroupMode(t.Context(), api.DefaultGroup, m); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}

	if _, err := s.groupControl.SetGroupMode(t.Context(), "other", api.GroupMode{Mode: api.ModeSync}); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("another group: %v", err)
	}
	if _, err := s.groupControl.SetGroupMode(t.Context(), api.DefaultGroup, api.GroupMode{Mode: api.ModeSync}); err != nil {
		t.Fatal(err)
	}

	d := dial(t, s, "v")
	for i := range 3 {
		if err := d.WriteAt([]byte{byte(i), 511: 1}, 4096, false); err != nil {
			t.Fatal(err)
		}
		end := s.main().Path.Pending().ActiveBytes
		if err := d.Flush(); err != nil {
			t.Fatal(err)
		}
		if p := s.main().Path.Pending(); end == 0 || p.ActiveBytes != 0 || p.Epochs != 0 {
			t.Errorf("a flush was answered while %+v waits", p)
		}
	}

	_ = d.Close()
	stop(t, s)
	s = start(t, api.RoleAll, c)
	if m := s.overview.Status().Groups[0].Mode; m.Mode != api.ModeSync {
		t.Errorf("after a restart: %+v", m)
	}

	// The gateway stops even without its provider, and the waiting flush fails.
	if err := s.clusterNode.Raft.Close(); err != nil {
		t.Fatal(err)
	}

	d = dial(t, s, "v")
	if err := d.WriteAt([]byte{9, 511: 1}, 0, false); err != nil {
		t.Fatal(err)
	}

	flushed := make(chan error, 1)
	go func() { flushed <- d.Flush() }()
	testenv.Until(t, "the flush waits", func() bool { return s.main().Settings.Mode().Waiting > 0 })
	stop(t, s)

	if err := <-flushed; err == nil {
		t.Error("a flush that was never committed was answered well")
	}

	_ = d.Close()
}

// BenchmarkSyncFlush measures a write of 4 KiB and a flush, over NBD, with gateway and provider in
// one process.
func BenchmarkSyncFlush(b *testing.B) {
	for _, mode := range []string{api.ModeAsync, api.ModeSync} {
		b.Run(mode, func(b *testing.B) { benchFlush(b, mode) })
	}
}

func benchFlush(b *testing.B, mode string) {
	c := testConfig(b)
	c.Volumes = []config.Volume{{Name: "v", Size: 64 << 20, BlockSize: 512}}
	s := start(b, api.RoleAll, c)
	defer stop(b, s)

	if _, err := s.groupControl.SetGroupMode(b.Context(), api.DefaultGroup, api.GroupMode{Mode: mode}); err != nil {
		b.Fatal(err)
	}

	d := dial(b, s, "v")
	defer d.Close()

	p := make([]byte, 4096)
	p[0] = 1
	b.ReportAllocs()
	b.SetBytes(int64(len(p)))

	for i := 0; b.Loop(); i++ {
		p[1], p[2] = byte(i), byte(i>>8)
		if err := errors.Join(d.WriteAt(p, int64(i%16384)*4096, false), d.Flush()); err != nil {
			b.Fatal(err)
		}
	}
}

// A gateway started without replication reports a previously set sync mode as degraded.
func TestSyncWithoutReplication(t *testing.T) {
	c := testConfig(t)
	file, err := group.OpenGatewayFile(durable.Files{}, c.Data, func(text string) { t.Error(text) })
	if err != nil {
		t.Fatal(err)
	}
	if err := file.Change(func(f *group.GatewayFile) { f.Sync = &settings.SyncMode{On: true} }); err != nil {
		t.Fatal(err)
	}

	c.Replication = false
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	if m := s.overview.Status().Groups[0].Mode; m.Mode != api.ModeSync || !m.Degraded {
		t.Errorf("%+v", m)
	}
}
