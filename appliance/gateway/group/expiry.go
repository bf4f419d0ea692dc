package group

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
)

// Schedule is a stored snapshot schedule.
type Schedule struct {
	Name string `json:"name"`
	api.ScheduleSet
	Since time.Time `json:"since"`           // a snapshot is due at the first scheduled time after this one
	Last  string    `json:"last,omitempty"`  // name of the latest snapshot
	Error string    `json:"error,omitempty"` // why the latest attempt failed
}

// failingSchedules lists the schedules whose latest attempt failed. A read-only group has none,
// because it is not expected to take snapshots.
func (g *Group) failingSchedules() (out []api.ScheduleFailure) {
	for _, s := range g.Record.Get().Schedules {
		if s.Error != "" && g.Diverged.Get() == nil {
			out = append(out, api.ScheduleFailure{Name: s.Name, Last: s.Last, Error: s.Error})
		}
	}
	return out
}

// Expiry says when the gateway deletes a snapshot. It applies only while Group, End and Name all
// match, so a snapshot that was renamed, or another one with the same name, is never deleted. If
// the record is lost, the snapshot stays.
type Expiry struct {
	Group ident.GroupID `json:"group"`
	End   ident.Seq     `json:"end"`
	Name  string        `json:"name"`
	Lifetime
	At time.Time `json:"at"`
}

// Lifetime says how long a snapshot is kept. The zero value keeps it until it is deleted.
type Lifetime struct {
	Keep     time.Duration `json:"keep"`               // in ns
	Schedule string        `json:"schedule,omitempty"` // the schedule that created the snapshot
}

// SafetyLifetime is how long the snapshot that precedes a destructive operation is kept.
const SafetyLifetime = 30 * 24 * time.Hour

// SetLifetime durably sets how long, from now on, the snapshot with this name and end is kept.
func (g *Group) SetLifetime(name string, end ident.Seq, life Lifetime) error {
	named := func(e Expiry) bool { return e.Name == name }
	if life.Keep == 0 && !slices.ContainsFunc(g.Record.Get().Expiries, named) {
		return nil
	}
	return g.Record.Change(func(r *Record) {
		if r.Expiries = slices.DeleteFunc(slices.Clone(r.Expiries), named); life.Keep > 0 {
			r.Expiries = append(r.Expiries, Expiry{g.Path.ID(), end, name, life, g.Proc.Clock.Now().Add(life.Keep).UTC()})
		}
	})
}

// RenameExpiry durably gives the expiry of a renamed snapshot, if it has one, to the new name. The
// expiry keeps its place, because a schedule's expiries are in the order of their snapshots.
func (g *Group) RenameExpiry(from, to string, end ident.Seq) error {
	return g.Record.Change(func(r *Record) {
		r.Expiries = slices.DeleteFunc(slices.Clone(r.Expiries), func(e Expiry) bool { return e.Name == to })
		for i, e := range r.Expiries {
			if e.Name == from && e.End == end {
				r.Expiries[i].Name = to
			}
		}
	})
}

// Expires returns when a snapshot of the group expires, or the zero time if it does not.
func (g *Group) Expires(name string, end ident.Seq) time.Time {
	for _, e := range g.Record.Get().Expiries {
		if e.End == end && e.Name == name && e.Group == g.Path.ID() {
			return e.At
		}
	}
	return time.Time{}
}

// RecordLifetime is SetLifetime for a snapshot that has just been sealed. A failure is only
// published, because the snapshot exists.
func (g *Group) RecordLifetime(name string, end ident.Seq, life Lifetime) {
	if err := g.SetLifetime(name, end, life); err != nil {
		g.Event("warning", "snapshot.expiry", fmt.Sprintf("the expiry of snapshot %s could not be stored, so it stays until it is deleted: %v", name, err))
	}
}

// Seal seals a snapshot with the given lifetime, between the freeze and thaw hooks if consistent is
// set. end is not 0 if the snapshot was sealed, which is possible even with an error.
func (g *Group) Seal(ctx context.Context, name string, consistent bool, life Lifetime) (end ident.Seq, err error) {
	seal := func() (err error) {
		end, err = g.sealNamed(ctx, name)
		return err
	}

	if consistent {
		err = g.WhileFrozen(ctx, name, seal)
	} else {
		err = seal()
	}

	if end != 0 {
		g.RecordLifetime(name, end, life)
	}
	return end, err
}

// MakeSafetyPoint is MakePoint for the snapshot that precedes a destructive operation. It expires
// after SafetyLifetime.
func (g *Group) MakeSafetyPoint(ctx context.Context, name string) (api.Snapshot, error) {
	return g.MakePoint(ctx, name, func(ctx context.Context, name string) (ident.Seq, error) {
		return g.Seal(ctx, name, false, Lifetime{Keep: SafetyLifetime})
	})
}
