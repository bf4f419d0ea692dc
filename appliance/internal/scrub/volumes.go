package scrub

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/appliance/internal/pointdev"
	"github.com/weirstor/weir/classify/origin"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ratelimit"
)

const (
	damagePollEvery  = 5 * time.Second
	recheckTime      = time.Second // per volume and poll
	scheduleEveryMax = time.Minute // between checks whether a scrub is due
	scheduledRate    = 32 << 20    // bytes per second
	lostRangesMax    = 1024        // per volume in a result
)

// volumeChecker scrubs the gateway's volumes, and publishes the damage and the repairs that their groups have found.
type volumeChecker struct {
	groups Groups
	alerts Alerts

	mu      sync.Mutex
	damaged map[ident.VolumeID]damagedVolume // the volumes for which an alert is raised
}

type damagedVolume struct {
	name    string
	recheck int64 // offset at which the next poll continues
}

// poll retries the repair of known damage, and publishes what has changed.
func (c *volumeChecker) poll(ctx context.Context) {
	present := make(map[ident.VolumeID]bool)
	for _, g := range c.groups.ByID() {
		_ = g.WhileOpen(ctx, func(ctx context.Context) error { // a group that is closing has nothing to report
			for _, v := range g.Path.Volumes() {
				present[v.ID()] = true
				c.recheck(ctx, g, v)
			}
			publishRepairs(g)
			return nil
		})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, d := range c.damaged {
		if !present[id] {
			c.alerts.SetMismatch(alertSubject(d.name), "")
			delete(c.damaged, id)
		}
	}
}

func (c *volumeChecker) recheck(ctx context.Context, g *group.Group, v *intercept.Volume) {
	var next int64
	if _, total := v.Unreadable(0); total > 0 {
		c.mu.Lock()
		from := c.damaged[v.ID()].recheck
		c.mu.Unlock()
		ctx, cancel := context.WithTimeout(ctx, recheckTime)
		defer cancel()
		next = v.Recheck(ctx, from)
	}
	c.publishDamage(g, v, next)
}

func alertSubject(volume string) string { return "gateway's copy of volume " + volume }

// publishDamage raises or clears the alert for a volume, with an event for each change.
func (c *volumeChecker) publishDamage(g *group.Group, v *intercept.Volume, recheck int64) {
	text := group.DescribeDamage(v)
	c.mu.Lock()
	defer c.mu.Unlock()
	_, known := c.damaged[v.ID()]
	switch {
	case text != "":
		c.damaged[v.ID()] = damagedVolume{v.Name(), recheck}
		c.alerts.SetMismatch(alertSubject(v.Name()), text)
		if !known {
			g.Event("error", "volume.damaged", text)
		}
	case known:
		delete(c.damaged, v.ID())
		c.alerts.SetMismatch(alertSubject(v.Name()), "")
		g.Event("info", "volume.readable", "all damaged blocks of volume "+v.Name()+" were repaired or overwritten")
	}
}

func publishRepairs(g *group.Group) {
	for _, r := range g.Path.TakeRepairs() {
		g.Event("warning", "group.repaired", r.String()+". Check the gateway's disk")
	}
}

// scrub reads all volumes of a group, at most bytesPerSecond unless that is 0.
func (c *volumeChecker) scrub(ctx context.Context, g *group.Group, bytesPerSecond int64, report func(api.Progress)) (out []api.ScrubVolume, err error) {
	err = g.WhileOpen(ctx, func(ctx context.Context) error {
		defer publishRepairs(g)
		for _, v := range g.Path.Volumes() {
			r, err := scrubVolume(ctx, v, bytesPerSecond, report)
			if errors.Is(err, target.ErrClosed) { // it was deleted or moved meanwhile
				continue
			}
			if err != nil {
				return err
			}
			if c.publishDamage(g, v, 0); len(r.Lost) == 0 { // an earlier process may have raised the alert
				c.alerts.SetMismatch(alertSubject(v.Name()), "")
			}
			out = append(out, r)
		}
		return nil
	})
	return out, err
}

func scrubVolume(ctx context.Context, v *intercept.Volume, bytesPerSecond int64, report func(api.Progress)) (api.ScrubVolume, error) {
	out := api.ScrubVolume{Volume: v.Name(), VolumeID: v.ID().String()}
	limiter := ratelimit.New(bytesPerSecond)
	err := v.Scrub(func(n, end int64) error {
		out.Bytes += n
		report(api.Progress{What: "reading volume " + v.Name(), Done: end, Total: v.Size(), Unit: "bytes"})
		return limiter.Wait(ctx, n)
	})
	if err != nil {
		return out, err
	}
	v.Recheck(ctx, 0) // drops the ranges that were overwritten
	var lost []target.Range
	lost, out.LostBytes = v.Unreadable(lostRangesMax)
	for _, r := range lost {
		out.Lost = append(out.Lost, api.Range{Off: r.Off, Len: r.Len})
	}
	out.LostFiles = filesIn(ctx, v, lost)
	return out, ctx.Err()
}

// filesIn returns the sorted paths of the files that have data in the ranges, as far as the volume's file systems can be read.
func filesIn(ctx context.Context, v *intercept.Volume, ranges []target.Range) []string {
	if len(ranges) == 0 {
		return nil
	}
	tree, err := origin.ReadRanges(ctx, pointdev.NewReadAhead(v), v.Size(), ranges, 0)
	if err != nil { // the damage may be in the metadata
		return nil
	}
	paths := make(map[string]bool)
	for _, r := range ranges {
		tree.SplitByOrigin(r.Off, r.Len, func(o origin.Origin, _, _ int64) {
			if o.File != nil && len(paths) < lostRangesMax {
				paths[api.EscapePath(o.File.Path())] = true
			}
		})
	}
	return slices.Sorted(maps.Keys(paths))
}

// schedule is the content of the file scrub.json in a group's directory.
type schedule struct {
	Due time.Time `json:"due"`
}

// scrubDue scrubs the groups whose scrub is due, one after the other, and schedules the next one after the interval every.
func (c *volumeChecker) scrubDue(ctx context.Context, every time.Duration) {
	for _, g := range c.groups.ByID() {
		path := filepath.Join(g.Home.Dir(), "scrub.json")
		var s schedule
		now := time.Now()
		switch err := durable.ReadJSON(path, 4096, &s); {
		case err != nil || s.Due.After(now.Add(every)): // groups that start together are not scrubbed together
			s.Due = now.Add(rand.N(every))
		case s.Due.After(now):
			continue
		default:
			if _, err := c.scrub(ctx, g, scheduledRate, func(api.Progress) {}); ctx.Err() != nil {
				return
			} else if errors.Is(err, context.Canceled) || errors.Is(err, api.ErrUnavailable) {
				continue // the group is closing
			} else if err != nil {
				g.Event("error", "scrub.failed", "the volumes of group "+g.Name+" were not scrubbed: "+err.Error())
			}
			s.Due = time.Now().Add(every)
		}
		if err := g.WhileOpen(ctx, func(context.Context) error { return g.Proc.Files.ReplaceJSON(path, s) }); err != nil {
			g.Proc.Log.Debug("the time of the next scrub is not recorded", "group", g.Name, "error", err)
		}
	}
}
