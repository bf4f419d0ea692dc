package scrub

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/classify/origin"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ratelimit"
)

const (
	damagePollEvery  = 5 * time.Second
	recheckTime      = time.Second // per volume and poll
	scheduleEveryMax = time.Minute // between checks whether a scrub is due
	lostRangesMax    = 1024        // per volume in a result
)

// volumeChecker scrubs the gateway's volumes, and publishes the damage and the repairs that their
// groups have found.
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
			r, err := c.scrubVolume(ctx, g, v, 0, bytesPerSecond, report)
			if errors.Is(err, target.ErrClosed) { // it was deleted or moved meanwhile
				continue
			}
			if err != nil {
				return err
			}
			out = append(out, r)
		}

		return nil
	})
	return out, err
}

// scrubVolume reads a volume from the offset from on. The part before it must have had no damage.
func (c *volumeChecker) scrubVolume(ctx context.Context, g *group.Group, v *intercept.Volume, from, bytesPerSecond int64, report func(api.Progress)) (api.ScrubVolume, error) {
	out := api.ScrubVolume{Volume: v.Name(), VolumeID: v.ID().String()}
	limiter := ratelimit.New(bytesPerSecond)
	err := v.Scrub(from, func(n, end int64) error {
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
	if c.publishDamage(g, v, 0); len(lost) == 0 { // an earlier process may have raised the alert
		c.alerts.SetMismatch(alertSubject(v.Name()), "")
	}
	return out, ctx.Err()
}

// filesIn returns the sorted paths of the files that have data in the ranges, as far as the
// volume's file systems can be read.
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
