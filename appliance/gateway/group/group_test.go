package group

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// An overwrite reports its comparison progress, also after starting over, and then reports that it
// is sending.
func TestOverwriteTellsHowFar(t *testing.T) {
	g := unstartedGroup(t)
	var err error
	if g.Path, err = g.Home.OpenPath(); err != nil {
		t.Fatal(err)
	}
	if _, err := g.Path.CreateVolume(intercept.VolumeSpec{Name: "v", Size: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := g.Path.Close(); err != nil {
			t.Error(err)
		}
	}()

	g.comparing = &compareProgress{at: make(map[ident.VolumeID]int64)}
	if p := g.status().overwriting(); p != nil {
		t.Errorf("without an overwrite: %+v", p)
	}
	if err := g.Record.Change(func(f *Record) { f.Act = ActOverwrite }); err != nil {
		t.Fatal(err)
	}

	id := g.Path.Volumes()[0].ID()
	for _, done := range []int64{256 << 10, 512 << 10, 256 << 10} {
		g.comparing.Compared(id, done)
		if p := g.status().overwriting(); p == nil || p.Done != done || p.Total != 1<<20 {
			t.Errorf("%+v, want %d bytes done", p, done)
		}
	}

	g.comparing.Compared(id, 1<<20)
	if p := g.status().overwriting(); p == nil || p.Total != 0 {
		t.Errorf("all is compared: %+v", p)
	}
}

// servedOwner is a gateway that serves every group.
type servedOwner struct{ Owner }

func (servedOwner) Serves(string) bool { return true }

// unstartedGroup returns group main in a new data directory, without a write path.
func unstartedGroup(t *testing.T) *Group {
	t.Helper()
	c := config.Default()
	c.Data, c.LogBudget = t.TempDir(), 256<<20

	shared := &Shared{
		Proc: &daemon.Process{
			Config:   c,
			Log:      slog.New(slog.DiscardHandler),
			EventLog: admin.NewEventLog(),
		},
		Cluster: new(cluster.Client),
		Owner:   servedOwner{},
	}

	if err := shared.Open(); err != nil {
		t.Fatal(err)
	}
	return newGroup(NewEntry(shared, api.DefaultGroup, time.Now()).Home, time.Now())
}

// A decision survives whatever the shipper reports between the decision and the reopening of the
// group.
func TestDecisionOutlivesTheShipper(t *testing.T) {
	g := unstartedGroup(t)
	var err error
	if g.Path, err = g.Home.OpenPath(); err != nil {
		t.Fatal(err)
	}
	from := ident.GroupID{UUID: ident.NewUUID()}
	err = errors.Join(g.Record.Change(func(f *Record) { f.Decide(ActRestore, from, nil) }),
		g.recordTerm(1), g.actDone(), g.RecordReadOnly(rpc.ErrOtherGroup), g.Path.Close())
	if f := g.Record.Get(); err != nil || f.Act != ActRestore || f.From != from || f.Taken || f.ReadOnly == nil {
		t.Errorf("%+v, %v", f, err)
	}
}

func TestWaitTellsTheLastRefusal(t *testing.T) {
	var said lastRefusal
	silent := said.note(context.DeadlineExceeded)
	want := silent + " (last error: refused by the cluster)"
	for _, err := range []error{rpc.ErrDenied, context.DeadlineExceeded, context.Canceled} {
		if got := said.note(err); got != want {
			t.Errorf("after %v: %q, want %q", err, got, want)
		}
	}
}

// The hook for a returned group does not run while another gateway owns the group.
func TestReturnedWaits(t *testing.T) {
	g := unstartedGroup(t)
	ran := filepath.Join(t.TempDir(), "ran")
	path := g.Hooks.Path(HookReturned)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("#!/bin/sh\ntouch "+ran+"\n"), 0o700)); err != nil {
		t.Fatal(err)
	}
	if err := g.Hooks.MarkPending(HookReturned); err != nil {
		t.Fatal(err)
	}

	g.Diverged.Set(errors.New("another gateway has it"))
	g.Hooks.runReturned(t.Context())
	if _, err := os.Stat(ran); !errors.Is(err, os.ErrNotExist) || len(g.Record.Get().Owed) != 1 {
		t.Errorf("it ran: %v, owed are %v", err, g.Record.Get().Owed)
	}

	g.Diverged.Set(nil)
	g.Hooks.runReturned(t.Context())
	if _, err := os.Stat(ran); err != nil || len(g.Record.Get().Owed) != 0 {
		t.Errorf("it did not run: %v, owed are %v", err, g.Record.Get().Owed)
	}
}

func TestReservationStore(t *testing.T) {
	r, err := openReservations(durable.Files{}, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}

	id := [16]byte{1}
	if b, err := r.Load(id); b != nil || err != nil {
		t.Errorf("nothing was saved: %q, %v", b, err)
	}

	for _, want := range []string{"one", "another", ""} {
		if err := r.Save(id, []byte(want)); err != nil {
			t.Fatal(err)
		}
		if b, err := r.Load(id); err != nil || !bytes.Equal(b, []byte(want)) {
			t.Errorf("%q, %v; want %q", b, err, want)
		}
	}

	for range 2 {
		if err := r.Save(id, nil); err != nil {
			t.Error(err)
		}
	}

	if b, err := r.Load(id); b != nil || err != nil {
		t.Errorf("removed: %q, %v", b, err)
	}
}
