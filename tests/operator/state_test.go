package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	nbd "github.com/weirstor/weir/target/nbd/client"
)

// volume is a volume at a gateway.
type volume struct {
	api.Volume
	gateway string
	content content
}

// key identifies the place of a volume. Over time, different volumes may have the same key.
func (v *volume) key() string { return v.gateway + "/" + v.Name }

// snapshotKey identifies a snapshot by the ID of its group and by its name.
type snapshotKey struct{ group, name string }

// state is what the API shows of all three daemons.
type state struct {
	status    map[string]api.Status // by daemon
	volumes   map[string]*volume    // by key; content is filled by the model
	snapshots map[snapshotKey]api.Snapshot
	locked    map[api.Point]string // the points under their group's own lock, with their names
	schedules map[string]int64     // by GATEWAY/GROUP/NAME: the lifetime of its snapshots, in seconds
	failovers []api.Failover
	disks     []api.Disk
	clones    []api.Clone
}

func (w *world) observe(ctx context.Context) (*state, error) {
	s := &state{
		status:    map[string]api.Status{},
		volumes:   map[string]*volume{},
		snapshots: map[snapshotKey]api.Snapshot{},
		locked:    map[api.Point]string{},
		schedules: map[string]int64{},
	}

	p := w.api(node)
	if _, err := p.Cluster(ctx); err != nil { // makes the node refresh its status
		return nil, err
	}

	for name, d := range w.daemons {
		st, err := d.Client.Status(ctx)
		if err != nil {
			return nil, err
		}
		s.status[name] = st
	}

	for _, gw := range gateways {
		for _, v := range s.status[gw].Volumes {
			found := &volume{Volume: v, gateway: gw}
			s.volumes[found.key()] = found
		}
	}

	for _, g := range s.status[node].Groups {
		points, err := p.Snapshots(ctx, g.ID)
		if err != nil && !errors.Is(err, api.ErrNotFound) { // an empty group may just have been removed
			return nil, err
		}

		for _, point := range points {
			if !point.LockedUntil.IsZero() && lockDays(g) > 0 {
				s.locked[pointID(point)] = point.Name
			}
			if point.Name != "" {
				s.snapshots[snapshotKey{g.ID, point.Name}] = point
			}
		}
	}

	var errs [4]error
	s.failovers, errs[0] = p.Failovers(ctx)
	s.disks, errs[1] = p.Disks(ctx)
	s.clones, errs[2] = p.Clones(ctx)
	errs[3] = w.observeSchedules(ctx, s)
	return s, errors.Join(errs[:]...)
}

// sortedVolumes returns the volumes in the order of their keys.
func (s *state) sortedVolumes() (out []*volume) {
	for _, key := range slices.Sorted(maps.Keys(s.volumes)) {
		out = append(out, s.volumes[key])
	}
	return out
}

// volumesOf returns the volumes of a group at a gateway.
func (s *state) volumesOf(gateway, group string) []*volume {
	return slices.DeleteFunc(s.sortedVolumes(), func(v *volume) bool { return v.gateway != gateway || v.Group != group })
}

// group returns a group at a daemon by its ID, or the zero Group.
func (s *state) group(daemon, id string) api.Group {
	for _, g := range s.status[daemon].Groups {
		if g.ID == id {
			return g
		}
	}
	return api.Group{}
}

func readOnly(g api.Group) bool { return len(g.Choices) > 0 }

func migrating(g api.Group) bool { return g.Migration == "following" || g.Migration == "fenced" }

// failedOver does not count a cutover, which the provider shows only after the gateway's next
// report.
func failedOver(f api.Failover) bool {
	return f.State == api.FailoverFenced || f.State == api.FailoverDone
}

// overQuota reports whether a quota may hold up the commits of a group.
func overQuota(g api.Group) bool {
	return g.Quota != nil && g.Quota.Bytes > 0 && g.Quota.Bytes < lockQuota
}

// providerGroups returns the groups that can be failed over, and all others with a small quota. The
// list of failovers omits a group without volumes, and a quota can delay the commit that creates
// the first volume or deletes the last one until any later step.
func (s *state) providerGroups() []api.Failover {
	groups := slices.Clone(s.failovers)
	for _, g := range s.status[node].Groups {
		if overQuota(g) && !slices.ContainsFunc(groups, func(f api.Failover) bool { return f.ID == g.ID }) {
			groups = append(groups, api.Failover{ID: g.ID, Name: g.FullName()})
		}
	}
	return groups
}

// facts lists what a refused command must leave as it is, apart from the content of volumes. It
// leaves out what changes in the background: unnamed points, empty groups that the provider lists
// or takes away, and the disks of deleted volumes.
func (s *state) facts() (facts []string) {
	add := func(format string, args ...any) { facts = append(facts, fmt.Sprintf(format, args...)) }
	exists := map[string]bool{}

	for _, gw := range gateways {
		for _, g := range s.status[gw].Groups {
			add("group %s/%s is %s, read-only %v, migrating %v, mode %s, weight %d, standby %s", gw, g.Name, g.ID, readOnly(g) && len(g.Volumes) > 0,
				migrating(g), g.Mode.Mode, g.Weight, g.Standby.Mode)
		}
	}

	for _, v := range s.volumes {
		add("volume %s is %s in group %s, with %d bytes and %s writes", v.key(), v.ID, v.Group, v.Size, v.Writes)
		exists[v.GroupID+v.ID] = exists[v.GroupID+v.ID] || !readOnly(s.group(v.gateway, v.GroupID))
	}

	for _, f := range s.providerGroups() {
		add("the provider has %s as %s, failed over: %v, with a small quota: %v, locked for %d days", f.ID, f.Name, failedOver(f),
			overQuota(s.group(node, f.ID)), lockDays(s.group(node, f.ID)))
		for key, point := range s.snapshots {
			if key.group == f.ID {
				add("snapshot %s of %s is point %d", key.name, f.Name, point.Point.End)
			}
		}
	}

	for _, d := range s.disks {
		if exists[d.GroupID+d.VolumeID] {
			add("disk %s follows volume %s", d.Place, d.VolumeID)
		}
	}

	for key, seconds := range s.schedules {
		add("schedule %s keeps its snapshots for %d seconds", key, seconds)
	}

	for _, c := range s.clones {
		add("clone %s", c.Name)
	}

	slices.Sort(facts)
	return facts
}

// attach connects to a volume as a host. It waits while the volume is closed, as it is during a
// revert.
func (w *world) attach(ctx context.Context, v *volume) (conn *nbd.Client, err error) {
	err = eventually(ctx, func() (err error) {
		conn, err = nbd.Dial(w.daemons[v.gateway].Addresses.NBD, w.printedExport(ctx, v))
		if err == nil {
			return nil
		}
		// An outdated volume refuses a host that has lost its connection in a crash. This export
		// exists only for such a volume.
		if unsent, refusal := nbd.Dial(w.daemons[v.gateway].Addresses.NBD, v.Name+"@"+api.UnsentPoint); refusal == nil {
			conn, err = unsent, nil
		}
		return err
	})
	if err != nil {
		return nil, violated(ruleEnds, "volume %s cannot be attached: %v", v.key(), err)
	}
	return conn, nil
}

// printedExport returns the export in the printed steps. Every client of the test needs it, because
// a crash makes its address that of a stale host.
func (w *world) printedExport(ctx context.Context, v *volume) string {
	now, err := w.api(v.gateway).Volume(ctx, v.Name)
	if err != nil {
		return v.Name
	}
	return hostconfig.ExportOf(now.Attach.NBD)
}

// readVolume tries twice, because a volume that becomes outdated fails the reads of existing
// connections.
func (w *world) readVolume(ctx context.Context, v *volume) (content, error) {
	b := make([]byte, v.Size)
	var failure error
	for range 2 {
		conn, err := w.attach(ctx, v)
		if err != nil {
			return nil, err
		}
		if failure = errors.Join(conn.ReadAt(b, 0), conn.Close()); failure == nil {
			return contentOf(b), nil
		}
	}

	return nil, violated(ruleVolumes, "%s cannot be read: %v", v.key(), failure)
}

// readPoint reads a volume of a snapshot through a gateway. It reads as an export does, so that the
// gateway unpins the point again.
func (w *world) readPoint(ctx context.Context, gateway, group string, point api.Snapshot, v api.SnapshotVolume) (c content, err error) {
	err = eventually(ctx, func() error {
		if _, err := w.api(gateway).PointRanges(ctx, group, point.Name, v.Name, 0); err != nil {
			return err
		}
		r, err := w.api(gateway).PointContent(ctx, group, point.Name, v.Name, 0, v.Size)
		if err != nil {
			return err
		}
		defer r.Close()
		b, err := io.ReadAll(r)
		c = contentOf(b)
		return err
	})
	return c, err
}

// reader returns a gateway that has a group, preferably the one that may write to it, or "" if
// there is none.
func (s *state) reader(group string) (found string) {
	for _, gw := range gateways {
		if g := s.group(gw, group); g.ID != "" && g.Health.State != api.HealthFailed && (found == "" || !readOnly(g)) {
			found = gw
		}
	}
	return found
}
