package appliance

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/tests/testenv"
)

// TestLatePoint stops waiting for a snapshot while the provider accepts no data. The name stays
// reserved, and events report the outcome: created once there is space, or not created if
// replication stops.
func TestLatePoint(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 8 << 20, BlockSize: 512}}
	s := start(t, api.RoleAll, c)
	defer func() { stop(t, s) }()

	d := dial(t, s, "v")
	write := func(off int64) {
		t.Helper()
		p := make([]byte, 1<<20)
		for i := range p {
			p[i] = byte(rand.Uint32())
		}
		if err := errors.Join(d.WriteAt(p, off, false), d.Flush()); err != nil {
			t.Fatal(err)
		}
	}

	quota := func(bytes int64) (full bool) {
		t.Helper()
		q, err := s.policies.SetQuota(t.Context(), api.DefaultGroup, api.QuotaSet{Bytes: bytes})
		if err != nil {
			t.Fatal(err)
		}
		return q.Full
	}

	told := func(kind, name string) func() bool {
		return func() bool {
			for _, e := range s.proc.EventLog.Since(0) {
				if e.Kind == kind && strings.Contains(e.Text, "snapshot "+name+" ") {
					return true
				}
			}
			return false
		}
	}

	giveUp := func(name string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.points.CreateSnapshot(ctx, api.DefaultGroup, name); !errors.Is(err, api.ErrTimeout) {
			t.Fatalf("a point that cannot be made yet: %v", err)
		}
		if _, err := s.points.CreateSnapshot(t.Context(), api.DefaultGroup, name); !errors.Is(err, api.ErrConflict) {
			t.Errorf("another point of the name: %v", err)
		}
	}

	write(0)
	testenv.Until(t, "the group is at its quota", func() bool { return quota(1 << 19) })
	write(1 << 20)
	giveUp("first")
	quota(0)
	testenv.Until(t, "an event says that the point is made", told("snapshot.created", "first"))

	if _, err := s.points.Snapshot(t.Context(), api.DefaultGroup, "first"); err != nil {
		t.Error(err)
	}

	testenv.Until(t, "the group is at its quota", func() bool { return quota(1 << 19) })
	write(2 << 20)
	giveUp("second")
	s.main().Path.Fence(errors.New("the test's reason"))
	testenv.Until(t, "an event says that the point is not made", told("snapshot.failed", "second"))

	if err := d.Close(); err != nil {
		t.Error(err)
	}
}
