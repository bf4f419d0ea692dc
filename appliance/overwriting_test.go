package appliance

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate"
)

// leaves is content whose leaves can be had, as long as it answers.
type leaves struct {
	replicate.Content
	err error
}

func (l *leaves) Leaves(context.Context, ident.Point, ident.VolumeID, uint64, int) ([]leaf.Leaf, error) {
	return nil, l.err
}

// TestOverwriteTellsHowFar: an overwrite tells what of the volumes is compared, also when it begins anew, and then that it sends.
func TestOverwriteTellsHowFar(t *testing.T) {
	g := unstartedGroup(t)
	var err error
	if g.path, err = g.home.openPath(); err != nil {
		t.Fatal(err)
	}
	if _, err := g.path.CreateVolume(intercept.VolumeSpec{Name: "v", Size: 1 << 20}); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := g.path.Close(); err != nil {
			t.Error(err)
		}
	}()
	source := &leaves{}
	g.comparing = &comparing{Content: source, at: make(map[ident.VolumeID]int64)}
	if p := g.status().overwriting(); p != nil {
		t.Errorf("without an overwrite: %+v", p)
	}
	if err := g.record.change(func(f *groupFile) { f.Act = actOverwrite }); err != nil {
		t.Fatal(err)
	}
	id := g.path.Volumes()[0].ID()
	for _, x := range []struct {
		first uint64
		count int
		err   error
		done  int64
	}{{0, 64, nil, 256 << 10}, {64, 64, errors.New("no answer"), 256 << 10}, {64, 64, nil, 512 << 10}, {0, 64, nil, 256 << 10}} {
		source.err = x.err
		if _, err := g.comparing.Leaves(t.Context(), ident.Point{}, id, x.first, x.count); !errors.Is(err, x.err) {
			t.Fatal(err)
		}
		if p := g.status().overwriting(); p == nil || p.Done != x.done || p.Total != 1<<20 {
			t.Errorf("blocks %d to %d: %+v, want %d bytes done", x.first, x.first+uint64(x.count), p, x.done)
		}
	}
	if _, err := g.comparing.Leaves(t.Context(), ident.Point{}, id, 128, 128); !errors.Is(err, source.err) {
		t.Fatal(err)
	}
	if p := g.status().overwriting(); p == nil || p.Total != 0 {
		t.Errorf("all is compared: %+v", p)
	}
}

// servedOwner is a gateway that serves every group.
type servedOwner struct{ groupOwner }

func (servedOwner) serves(string) bool { return true }

// unstartedGroup returns group main in a new data directory, without a write path.
func unstartedGroup(t *testing.T) *group {
	t.Helper()
	c := config.Default()
	c.Data, c.LogBudget = t.TempDir(), 256<<20
	shared := &common{proc: &process{cfg: c, log: slog.New(slog.DiscardHandler), journal: admin.NewJournal()}, owner: servedOwner{}}
	if err := shared.open(); err != nil {
		t.Fatal(err)
	}
	return newGroup(newEntry(shared, api.DefaultGroup, time.Now()).home, time.Now())
}
