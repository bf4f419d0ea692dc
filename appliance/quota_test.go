package appliance

import (
	"bytes"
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

// TestQuota fills a running gateway's group to its quota. Hosts keep writing, health explains why
// nothing is committed, and all writes are committed automatically once the quota is raised.
func TestQuota(t *testing.T) {
	c := testConfig(t)
	const size = 8 << 20
	c.Volumes = []config.Volume{{Name: "v", Size: size, BlockSize: 512}}
	s := start(t, api.RoleAll, c)
	defer func() { stop(t, s) }()

	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)

	rng := rand.New(rand.NewPCG(seed, 3))
	d := dial(t, s, "v")
	now := make([]byte, size)
	write := func(off, n int64) {
		t.Helper()
		for i := range n {
			now[off+i] = byte(rng.Uint32())
		}
		if err := errors.Join(d.WriteAt(now[off:off+n], off, false), d.Flush()); err != nil {
			t.Fatal(err)
		}
	}

	committed := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		_, err := s.verifier.Wait(ctx, "v", quiet)
		return err
	}

	write(0, 1<<20)
	if err := committed(); err != nil {
		t.Fatal(err)
	}

	var q api.Quota
	testenv.Until(t, "the group is counted", func() bool {
		var err error
		if q, err = s.policies.Quota(t.Context(), api.DefaultGroup); err != nil {
			t.Fatal(err)
		}
		return q.Held >= 900<<10
	})

	if q.Bytes != 0 || q.Full || q.Held > 2<<20 {
		t.Errorf("1 MiB that does not compress: %+v", q)
	}
	if _, err := s.policies.SetQuota(t.Context(), api.DefaultGroup, api.QuotaSet{Bytes: -1}); !errors.Is(err, api.ErrInvalid) {
		t.Errorf("negative quota: %v", err)
	}
	if _, err := s.policies.SetQuota(t.Context(), "other", api.QuotaSet{}); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("quota of another group: %v", err)
	}

	q, err := s.policies.SetQuota(t.Context(), api.DefaultGroup, api.QuotaSet{Bytes: 1 << 19})
	if err != nil || !q.Full || q.Bytes != 1<<19 {
		t.Fatalf("%+v, %v", q, err)
	}

	before := s.overview.Status().Groups[0].Committed.End
	write(1<<20, 1<<20)
	testenv.Until(t, "health names the quota", func() bool {
		h := s.overview.Health()
		return h.State == api.HealthDegraded && strings.Contains(h.Reason, "quota") && strings.Contains(h.Action, "weir group quota")
	})

	write(1<<20, 2<<20) // fits in the log
	testenv.Until(t, "the status shows the quota", func() bool {
		g := s.overview.Status().Groups[0]
		return g.Quota != nil && g.Quota.Full && strings.Contains(g.Error, "at its quota")
	})

	if end := s.overview.Status().Groups[0].Committed.End; end != before {
		t.Errorf("point %d was committed at the quota, the last one before is %d", end, before)
	}

	if q, err = s.policies.SetQuota(t.Context(), api.DefaultGroup, api.QuotaSet{Bytes: 1 << 30}); err != nil || q.Full {
		t.Fatalf("%+v, %v", q, err)
	}
	if err := committed(); err != nil {
		t.Fatal(err)
	}

	testenv.Until(t, "health is well again", func() bool { return s.overview.Health().State == api.HealthOK })
	p := make([]byte, size)
	if err := d.ReadAt(p, 0); err != nil || !bytes.Equal(p, now) {
		t.Errorf("the volume differs from what was written: %v", err)
	}
	if err := d.Close(); err != nil {
		t.Error(err)
	}
	if _, err := s.points.CreateSnapshot(t.Context(), api.DefaultGroup, "end"); err != nil {
		t.Fatal(err)
	}

	d = dial(t, s, "v@end")
	if err := errors.Join(d.ReadAt(p, 0), d.Close()); err != nil || !bytes.Equal(p, now) {
		t.Errorf("the point differs from what was written: %v", err)
	}
}
