package appliance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/apierr"
)

// The throttle is off at the start and can be switched while the system runs.
func TestChangeGroup(t *testing.T) {
	s := start(t, api.RoleAll, testConfig(t))
	defer stop(t, s)

	if s.overview.Status().Groups[0].Rates.Throttle {
		t.Error("the throttle is on from the start")
	}

	for _, on := range []bool{true, false} {
		g, err := s.groupControl.ChangeGroup(t.Context(), api.DefaultGroup, api.GroupChange{Throttle: &on})
		if err != nil || g.Rates.Throttle != on || s.overview.Status().Groups[0].Rates.Throttle != on {
			t.Errorf("switch %v: %+v, %v", on, g.Rates, err)
		}
	}

	if _, err := s.groupControl.ChangeGroup(t.Context(), "other", api.GroupChange{}); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("another group: %v", err)
	}
}

// The throttle setting survives restarts.
func TestThrottleIsKept(t *testing.T) {
	c := testConfig(t)
	for round, want := range []bool{false, true, false} {
		s := start(t, api.RoleAll, c)
		if got := s.overview.Status().Groups[0].Rates.Throttle; got != want {
			t.Errorf("start %d: throttle %v, want %v", round, got, want)
		}
		next := !want
		if _, err := s.groupControl.ChangeGroup(t.Context(), api.DefaultGroup, api.GroupChange{Throttle: &next}); err != nil {
			t.Error(err)
		}
		stop(t, s)
	}
}

// A disk for an unknown volume is refused at startup, and the error lists the existing volumes.
func TestDiskOfUnknownVolume(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 512}}
	c.Disks = []config.Disk{{Volume: "w", Kind: "raw", Place: t.TempDir() + "/w.img"}}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	s, err := Start(ctx, api.RoleAll, c, slog.New(slog.DiscardHandler))
	if err == nil {
		stop(t, s)
	}
	if !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), "the volumes are: v") {
		t.Errorf("%v", err)
	}
}

// A wait that times out says what it was waiting for.
func TestWaitErrorSaysWhy(t *testing.T) {
	ctx, cancel := context.WithTimeoutCause(t.Context(), time.Nanosecond, fmt.Errorf("%w: not done after 5s", api.ErrTimeout))
	defer cancel()
	<-ctx.Done()
	if got := apierr.Timeout(ctx, "no session").Error(); got != "timed out: not done after 5s: no session" {
		t.Error(got)
	}
}
