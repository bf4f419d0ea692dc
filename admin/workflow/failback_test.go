package workflow

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// sites simulates two gateways. The group shop has caught up at home, and returns there as soon as
// standby cuts it over.
type sites struct {
	standbyGroup string // UUID of the group shop at standby
	migration    *api.Migration
	cutOver      bool
	stopped      bool
	refusal      error // of the cutover
	known        bool  // the cluster has a point of the group at home
	started      bool
}

type home struct{ *sites }

func (h home) Status(context.Context) (api.Status, error) {
	g := api.Group{Name: "shop", ID: "old", Opened: time.Unix(1, 0)}
	if h.known {
		g.Quota, g.Committed.End = &api.Quota{}, 7
	}
	if h.cutOver {
		g.ID, g.Opened = "moved", time.Unix(2, 0)
	}
	return api.Status{Node: "home", Groups: []api.Group{g}}, nil
}

func (home) Events(context.Context, func(api.Event), func(api.Status)) error { return nil }

func (h home) StartFailback(ctx context.Context, group string, _ api.FailbackStart) (api.Failback, error) {
	h.started = true
	return h.Failback(ctx, group)
}

func (h home) Failback(context.Context, string) (api.Failback, error) {
	if h.cutOver {
		return api.Failback{}, api.ErrNotFound
	}
	return api.Failback{Group: "moved", Holder: "standby", State: api.FailbackFollowing, Rounds: 1}, nil
}

func (h home) StopFailback(context.Context, string) error {
	h.stopped = true
	return nil
}

type standby struct{ *sites }

func (s standby) Status(context.Context) (api.Status, error) {
	return api.Status{Node: "standby", Groups: []api.Group{{Name: "shop", ID: s.standbyGroup}}}, nil
}

func (s standby) Migration(context.Context, string) (api.Migration, error) {
	if s.migration == nil {
		return api.Migration{}, api.ErrNotFound
	}
	return *s.migration, nil
}

func (s standby) StartMigration(_ context.Context, _ string, in api.MigrationStart) (api.Migration, error) {
	s.migration = &api.Migration{Handover: in.Handover}
	return *s.migration, nil
}

func (s standby) Cutover(context.Context, string, func(api.Progress)) (api.Migration, error) {
	s.cutOver = s.refusal == nil
	return *s.migration, s.refusal
}

func (s standby) AbortMigration(context.Context, string) (api.Migration, error) {
	s.migration.State = "aborted"
	return *s.migration, nil
}

func failBack(t *testing.T, s *sites) (result FailbackResult, texts []string, err error) {
	t.Helper()
	fb, err := StartFailback(t.Context(), home{s}, "shop", FailbackOptions{Source: standby{s}})
	if err != nil {
		return result, nil, err
	}
	result, err = fb.Wait(t.Context(), func(s Stage) { texts = append(texts, s.Text) })
	return result, texts, err
}

func TestFailbackHandsOver(t *testing.T) {
	s := &sites{standbyGroup: "moved"}
	result, texts, err := failBack(t, s)
	if err != nil {
		t.Fatal(err)
	}
	if !s.migration.Handover || result.Group.ID != "moved" || result.Downtime <= 0 {
		t.Errorf("migration %+v, result %+v", s.migration, result)
	}
	if want := []string{"gateway standby hands the group over"}; !slices.Equal(texts, want) {
		t.Errorf("reported %q, want %q", texts, want)
	}
}

// A failback must not cut over another group of the same name, nor complete a migration that is not
// a handover.
func TestFailbackRefusesWrongCutover(t *testing.T) {
	for name, s := range map[string]*sites{
		"other group":     {standbyGroup: "other"},
		"other migration": {standbyGroup: "moved", migration: &api.Migration{}},
	} {
		if _, _, err := failBack(t, s); !errors.Is(err, api.ErrConflict) || s.cutOver {
			t.Errorf("%s: error %v, cut over: %v", name, err, s.cutOver)
		}
		if want := s.standbyGroup == "other"; s.stopped != want {
			t.Errorf("%s: the failback was stopped: %v, want %v", name, s.stopped, want)
		}
	}
}

// A group that was already handed over cannot be stopped on its way back, so a wrong source is
// refused before the failback starts.
func TestFailbackChecksTheSourceFirst(t *testing.T) {
	s := &sites{standbyGroup: "other", known: true}
	if _, _, err := failBack(t, s); !errors.Is(err, api.ErrConflict) || s.started {
		t.Errorf("error %v, started: %v", err, s.started)
	}
}

// A handover that is rolled back leaves no migration at the source, unless an operator had started
// it there.
func TestFailbackAbortsItsOwnMigration(t *testing.T) {
	for want, before := range map[string]*api.Migration{"aborted": nil, "following": {Handover: true, State: "following"}} {
		s := &sites{standbyGroup: "moved", migration: before, refusal: api.ErrConflict}
		if _, _, err := failBack(t, s); !errors.Is(err, api.ErrConflict) || s.migration.State != want {
			t.Errorf("error %v, and the migration is %q, want %q", err, s.migration.State, want)
		}
	}
}
