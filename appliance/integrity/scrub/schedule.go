package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ratelimit"
)

const (
	saveEvery  = 10 * time.Second // the most work that a restart undoes
	retryEvery = time.Hour        // after a scrub has failed
)

// schedule is the content of the file scrub.json in a group's directory. The volumes are read in
// the order of their IDs.
type schedule struct {
	Due     time.Time `json:"due"`
	Volume  string    `json:"volume,omitempty"` // the ID of the volume that is being read
	Offset  int64     `json:"offset,omitempty"`
	Failure string    `json:"failure,omitempty"` // the error of the last scrub
}

// scheduler runs the scheduled scrubs of the gateway's volumes.
type scheduler struct {
	volumes *volumeChecker
	every   time.Duration

	mu    sync.Mutex
	known map[ident.GroupID]schedule // as last read or stored
}

func schedulePath(g *group.Group) string { return filepath.Join(g.Home.Dir(), "scrub.json") }

// scrubDue scrubs the groups whose scrub is due, one after the other.
func (s *scheduler) scrubDue(ctx context.Context) {
	var size int64
	due := map[*group.Group]schedule{}
	for _, g := range s.volumes.groups.ByID() {
		_ = g.WhileOpen(ctx, func(context.Context) error { // a group that is closing needs no scrub
			for _, v := range g.Path.Volumes() {
				size += v.Size()
			}
			if at := s.load(g); !at.Due.After(time.Now()) {
				due[g] = at
			}
			return nil
		})
	}

	for _, g := range slices.SortedFunc(maps.Keys(due), func(a, b *group.Group) int { return due[a].Due.Compare(due[b].Due) }) {
		_ = g.WhileOpen(ctx, func(ctx context.Context) error {
			switch err := s.resume(ctx, g, due[g], ratelimit.ScrubRate(size, s.every)); {
			case err == nil:
				s.store(g, schedule{Due: time.Now().Add(s.every)})
			case ctx.Err() == nil:
				g.Event("error", "scrub.failed", "the volumes of group "+g.Name+" were not scrubbed: "+err.Error())
				s.store(g, schedule{Due: time.Now().Add(min(s.every, retryEvery)), Failure: fmt.Sprintf("%.500s", err)})
			}
			return nil
		})
	}
}

func (s *scheduler) load(g *group.Group) (at schedule) {
	now := time.Now()
	if err := durable.ReadJSON(schedulePath(g), 4096, &at); err != nil || at.Due.After(now.Add(s.every)) || at.Offset < 0 {
		at = schedule{Due: now.Add(rand.N(s.every))} // groups that start together are not scrubbed together
		s.store(g, at)
	}
	s.remember(g, at)
	return at
}

func (s *scheduler) store(g *group.Group, at schedule) {
	s.remember(g, at)
	if err := g.Proc.Files.ReplaceJSON(schedulePath(g), at); err != nil {
		g.Proc.Log.Debug("the schedule of the scrubs is not recorded", "group", g.Name, "err", err)
	}
}

func (s *scheduler) remember(g *group.Group, at schedule) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known[g.Path.ID()] = at
}

// resume scrubs a group from a saved position. Within a volume, the position stops at damage,
// because a restart must find that again.
func (s *scheduler) resume(ctx context.Context, g *group.Group, at schedule, bytesPerSecond int64) error {
	defer publishRepairs(g)

	saved := time.Now()
	for _, v := range slices.SortedFunc(slices.Values(g.Path.Volumes()), func(a, b *intercept.Volume) int { return cmp.Compare(a.ID().String(), b.ID().String()) }) {
		switch id := v.ID().String(); {
		case id < at.Volume:
			continue
		case id > at.Volume:
			at.Volume, at.Offset = id, 0
		}

		_, err := s.volumes.scrubVolume(ctx, g, v, at.Offset/leaf.BlockSize*leaf.BlockSize, bytesPerSecond, func(p api.Progress) {
			if time.Since(saved) < min(saveEvery, s.every/16) {
				return
			}
			at.Offset, saved = p.Done, time.Now()
			if lost, _ := v.Unreadable(1); len(lost) > 0 {
				at.Offset = min(at.Offset, lost[0].Off)
			}
			s.store(g, at)
		})
		if err != nil && !errors.Is(err, target.ErrClosed) { // otherwise it was deleted or moved meanwhile
			return err
		}
	}

	return ctx.Err()
}

// Overdue says why scheduled scrubs have failed, or have not finished within scrub_every. The keys
// name what they read. node is the provider node of this process, or nil.
func (s *Scrubber) Overdue(node *raftstore.Node) map[string]string {
	out := map[string]string{}
	if node != nil {
		if why := node.ScrubOverdue(); why != "" {
			out["node "+s.proc.DisplayName()] = why
		}
	}

	for _, g := range s.groups.ByID() {
		if why := s.scheduler.overdue(g.Path.ID()); why != "" {
			out["group "+g.Name] = why
		}
	}

	return out
}

func (s *scheduler) overdue(g ident.GroupID) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch at, known := s.known[g]; {
	case at.Failure != "":
		return "it has failed: " + at.Failure
	case known && time.Since(at.Due) >= s.every:
		return "it is still reading; the gateway's disk is too slow or too busy, or the gateway was off"
	}
	return ""
}
