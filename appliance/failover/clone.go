package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/pointtime"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// Clones serves the volumes that a failover does not take from standby disks.
type Clones interface {
	CheckDestination(ctx context.Context, p *rpc.PointInfo, in api.CloneCreate) error
	ServeDestination(ctx context.Context, p *rpc.PointInfo, in api.CloneCreate) error
	Destination(name string) *api.MigrationClone
	CutoverClone(point ident.Point) *api.MigrationClone
	KeepFilling(name string, done func() error)
	LostBlocks(name string) api.VolumeRanges
	AttachedTo(name string) string
	Unwritten(name string) bool
	DeleteClone(ctx context.Context, name string, force bool) error
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// keepFilling fills a clone whose record is in dir.
func keepFilling(files durable.Files, clones Clones, dir, name string) {
	if !isFilled(dir, name) {
		clones.KeepFilling(name, func() error { return writeRecord(files, dir, name+filledSuffix, filledRecord{clones.LostBlocks(name)}) })
	}
}

// ResumeFills repairs the records of failovers after a restart, and continues to fill their disks.
// The clones must be open, and no failover may be running.
func (s *Coordinator) ResumeFills() {
	dirs, _ := os.ReadDir(recordsDir(s.proc.Config.Data)) // it does not exist before the first failover
	for _, entry := range dirs {
		dir := filepath.Join(recordsDir(s.proc.Config.Data), entry.Name())
		for _, name := range termFiles {
			if err := s.repairRecord(dir, name); err != nil {
				s.proc.Event("error", "failover.damaged", fmt.Sprintf("the record of a failover cannot be read, but its disks and its clone are unchanged: %v", err))
			}
		}
		if rec, err := readRecord[cloneRecord](dir, cloneFile); err == nil && rec.Name != "" {
			_ = s.repairRecord(dir, rec.Name+filledSuffix) // it counts even without content
			keepFilling(s.proc.Files, s.clones, dir, rec.Name)
		}
	}
}

// describeClone returns the state of a recorded or planned clone. present is false if it has not
// been created, or was deleted before it had filled its disks.
func (s standbySite) describeClone(g *rpc.GroupStatus, rec *cloneRecord) (c *api.MigrationClone, present bool) {
	if c = s.clones.Destination(rec.Name); c != nil {
		c.Filled = c.Filled && isFilled(s.recordDir(g), rec.Name) // only then may the operator delete the clone
		return c, true
	}
	c = &api.MigrationClone{Name: rec.Name, Node: s.node, Filled: isFilled(s.recordDir(g), rec.Name)}
	for _, volume := range slices.Sorted(maps.Keys(rec.Places)) {
		c.Volumes = append(c.Volumes, api.MigrationCloneVolume{Volume: volume, Place: rec.Places[volume]})
	}
	return c, c.Filled
}

// startable reports whether a hypervisor can reach all volumes of a clone.
func startable(c *api.MigrationClone) bool {
	return c.Filled || len(c.Volumes) > 0 && c.Volumes[0].Attach.NBD != ""
}

// addClone changes a plan that uses only standby disks into one that uses the clone of rec, which
// may be nil.
func (s standbySite) addClone(plan *api.Failover, g *rpc.GroupStatus, rec *cloneRecord) {
	if rec == nil {
		return
	}

	plan.Clone, _ = s.describeClone(g, rec)

	if rec.Chosen {
		if rec.Point.Digest != plan.Point.Digest {
			plan.Newest = plan.Point
		}
		plan.Point, plan.Age = rec.Point, max(s.now.Sub(rec.Point.Time).Seconds(), 0)
		plan.Disks, plan.Lacking, plan.Exempt = []api.Disk{}, rec.Without, nil
		plan.Changed = rec.Changed
	} else {
		cloned := func(volume string) bool { return rec.Places[volume] != "" }
		plan.Lacking, plan.Exempt = slices.DeleteFunc(plan.Lacking, cloned), slices.DeleteFunc(plan.Exempt, cloned)
		plan.Disks = slices.DeleteFunc(plan.Disks, func(d api.Disk) bool { return cloned(d.Volume) })
		if rec.Term != 0 && rec.Point.End < plan.Point.End { // a later point has become readable since
			plan.Point = rec.Point
		}
	}

	switch {
	case s.fenceTerm(g) == 0:
	case !startable(plan.Clone):
		plan.State = api.FailoverFenced
	case rec.Chosen:
		plan.State = api.FailoverDone
	}
}

// choosePoint finds the point that the request names for the group, if it names one.
func (f *failover) choosePoint(ctx context.Context, in api.FailoverGroupsRequest) (err error) {
	lookup, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	if own := in.Points[f.plan.ID]; own != "" {
		in.At, in.Time = own, time.Time{}
	}
	if in.At != "" {
		f.point, err = f.cluster.FindPoint(lookup, f.id, in.At)
	}

	if named := f.point; !in.Time.IsZero() && (errors.Is(err, api.ErrNotFound) || err == nil && named.GetName() == in.At) {
		var selected cluster.Selected
		selected, err = f.cluster.PointAt(ctx, f.id, cluster.TimeQuery{
			Time:    in.Time,
			Preview: in.DryRun,
			Report:  f.report,
		})
		f.point, f.journal = selected.Point, selected.Journal
		f.coverage = selected.Coverage
		differs := named.GetNumber() != f.point.GetNumber() || f.journal.Usable()
		if named != nil && differs { // whoever controls the gateway can choose such a name
			err = api.Advise(fmt.Errorf("%w: %q is a time, and also the name of point %d", api.ErrConflict, in.At, named.GetPoint().GetEnd()), "give the number of a point instead")
		}
	}

	if err == nil {
		return nil
	}
	if err = fmt.Errorf("group %s: %w", f.plan.Name, err); errors.Is(err, api.ErrNotFound) {
		step := "to list its recovery points"
		if in.Time.IsZero() {
			step = "give a name, a number or a time: " + pointtime.Forms + "; " + step
		}
		return api.WithAdvice(err, api.Step(step, "weir snapshot list --group "+shell.Word(f.plan.Name)))
	}
	return err
}

// volumes returns the volumes of the point that the machine starts from.
func (f *failover) volumes() []*rpc.VolumeState {
	switch {
	case f.point == nil:
		return f.group.GetVolumes()
	case f.serve:
		return slices.DeleteFunc(slices.Clone(f.point.GetVolumes()), (*rpc.VolumeState).GetPartial)
	}
	return f.point.GetVolumes()
}

// planClone decides whether the failover needs a new clone, and checks that it can be created. The
// clone of an earlier attempt is kept unless another point is requested.
func (f *failover) planClone(ctx context.Context, in api.FailoverGroupsRequest) error {
	stored, err := f.site.storedClone(f.group)
	if err != nil {
		return err
	}

	if stored != nil {
		_, present := f.site.describeClone(f.group, stored)
		same := f.point == nil || stored.Chosen && describePoint(f.point).Digest == stored.Point.Digest
		switch host := f.site.clones.AttachedTo(stored.Name); {
		case present && same:
			f.onlyClone = stored.Chosen
			return nil
		case host != "":
			return api.Advise(fmt.Errorf("%w: group %s was failed over to point %d, and %s is running on its clone %s", api.ErrConflict, f.plan.Name, stored.Point.End, host, stored.Name),
				"shut that machine down before you fail over to another point")
		case f.point == nil && stored.Chosen: // the newest point is the one that the operator has rejected
			f.point, err = f.cluster.ExactPoint(ctx, f.id, stored.Point)
			if err != nil {
				return err
			}
		}

		in.Instant = true
	} else if err := f.checkUnrecordedDisks(); err != nil {
		return err
	} else if live := f.group.GetMachine().GetLive(); f.point == nil && live.GetPoint().GetChosen() && f.plan.State == api.FailoverFenced {
		if f.point, err = f.cluster.ExactPoint(ctx, f.id, describe.Place(live).Point); err != nil {
			return err
		}
	}

	if f.point == nil && !in.Instant {
		return nil
	}

	rec, err := f.newClone(in.Dir)
	if err != nil || rec == nil {
		return err
	}

	point, err := f.clonePoint(ctx)
	if err != nil {
		return err
	}
	if err := f.site.clones.CheckDestination(ctx, point, f.cloneRequest(rec)); err != nil {
		return fmt.Errorf("group %s: %w", f.plan.Name, err)
	}

	rec.Point, f.planned, f.onlyClone = describePoint(point), rec, rec.Chosen
	return f.load(f.site)
}

func (f *failover) firstCloneName() string { return "failover-" + f.plan.ID[:8] }

// checkUnrecordedDisks refuses a fenced group that has the disks of a failover at this node, but no
// record for its term. The records may be lost, or the cluster may have been recovered before it
// kept records of machines.
func (f *failover) checkUnrecordedDisks() error {
	live := f.group.GetMachine().GetLive()
	if name := live.GetClone(); name != "" && describe.FailedOver(f.group) && !f.in.Force {
		if _, present := f.site.describeClone(f.group, &cloneRecord{Name: name}); present {
			return f.secondCopy(live)
		}
	}

	if _, recorded := f.site.recordedLoss(f.group); recorded || f.in.Force || f.plan.State != api.FailoverFenced {
		return nil
	}

	if live != nil {
		rec, err := f.site.released(f.group)
		if err != nil {
			return err
		}
		if len(rec.Disks) == 0 && slices.ContainsFunc(live.GetDisks(), func(d *rpc.MachineDisk) bool { return !f.site.isStandby(d) }) {
			return f.secondCopy(live)
		}
		return nil
	}

	earlier, err := readRecord[cloneRecord](f.site.recordDir(f.group), cloneFile)
	name := cmp.Or(earlier.Name, f.firstCloneName())
	standby, standbyErr := readRecord[released](f.site.recordDir(f.group), releasedFile)
	if err := cmp.Or(err, standbyErr); err != nil || standby.Term == f.group.GetTerm() { // release 0.2.0 records no loss
		return err
	}

	places, keep := slices.Sorted(maps.Values(earlier.Places)), "keep the machine on those disks"
	if f.site.clones.Destination(name) != nil {
		places, keep = []string{"clone " + name}, api.Step(keep+"; to list the exports of the clone", "weir clone list")
	}

	for _, d := range standby.Disks {
		places = append(places, d.Place)
	}

	if len(places) == 0 {
		return nil
	}

	return api.WithAdvice(fmt.Errorf("%w: group %s was already failed over to %s, and other disks would lack what its machine has written there", api.ErrConflict, f.plan.Name, strings.Join(places, ", ")),
		api.Steps(keep, "to start without those writes, add --force; the earlier disks are kept"))
}

// newClone chooses the volumes, the name and the paths of a clone. It returns nil if standby disks
// cover all volumes.
func (f *failover) newClone(dir string) (*cloneRecord, error) {
	plain, err := f.site.standbyPlan(f.group, f.in)
	if err != nil {
		return nil, err
	}

	rec := &cloneRecord{Chosen: f.point != nil, Places: map[string]string{}}
	var volumes []*rpc.VolumeState
	for _, v := range f.volumes() {
		name := v.GetName()
		exempt := slices.Contains(plain.Exempt, name) && f.in.Disks[name] == "" && !f.serve
		switch {
		case slices.Contains(f.in.Without, name):
			rec.Without = append(rec.Without, name)
		case !rec.Chosen && (!slices.Contains(plain.Lacking, name) || exempt):
		case v.GetPartial():
			return nil, f.site.missingDiskError(f.group, v)
		default:
			volumes = append(volumes, v)
		}
	}

	rec.Changed = changedVolumes(f.volumes(), f.group.GetVolumes())
	if len(volumes) == 0 && rec.Chosen {
		return nil, fmt.Errorf("%w: point %d of group %s has no volume to start from", api.ErrConflict, f.point.GetPoint().GetEnd(), f.plan.Name)
	} else if len(volumes) == 0 {
		return nil, nil
	}

	// An earlier clone and its files may hold a machine's writes, so their names are never reused.
	for n, taken := 1, true; taken; n++ {
		rec.Name = f.firstCloneName()
		if n > 1 {
			rec.Name += fmt.Sprint("-", n)
		}

		_, taken = f.site.describeClone(f.group, rec)
		for _, v := range volumes {
			place := f.in.Disks[v.GetName()]
			if place == "" {
				if place, err = f.defaultPlace(dir, v, rec.Name); err != nil {
					return nil, err
				}
				taken = taken || exists(place)
			}
			rec.Places[v.GetName()] = place
		}
	}

	return rec, nil
}

// changedVolumes returns the sorted names of the volumes that two points do not both have with the
// same size.
func changedVolumes(a, b []*rpc.VolumeState) (names []string) {
	sizes := map[string]int64{}
	for _, v := range a {
		sizes[v.GetName()] = v.GetSize()
	}
	for _, v := range b {
		if sizes[v.GetName()] -= v.GetSize(); sizes[v.GetName()] == 0 {
			delete(sizes, v.GetName())
		}
	}
	return slices.Sorted(maps.Keys(sizes))
}

// defaultPlace returns the path of a volume's new disk: in dir, or else beside a standby file at
// this node, or else in the first directory of the setting disk_places.
func (f *failover) defaultPlace(dir string, v *rpc.VolumeState, clone string) (string, error) {
	id := describe.UUID(v.GetVolume())
	name := v.GetName()
	if config.CheckVolumeName(name) != nil { // the gateway must not choose the directory
		name = id
	}

	rec, err := f.site.released(f.group)
	if err != nil {
		return "", err
	}

	files := slices.DeleteFunc(slices.Concat(rec.Disks, f.site.disks), func(d api.Disk) bool { return d.Node != f.site.node || d.Kind != "raw" })
	for _, d := range f.group.GetMachine().GetLive().GetDisks() { // the standby files may have become the volumes of a gateway
		if f.serve && d.GetNode() == f.site.node && d.GetKind() == "raw" {
			files = append(files, api.Disk{GroupID: f.plan.ID, Place: d.GetPath()})
		}
	}

	for _, fits := range []func(api.Disk) bool{func(d api.Disk) bool { return d.VolumeID == id }, func(d api.Disk) bool { return d.GroupID == f.plan.ID }} {
		if i := slices.IndexFunc(files, fits); dir == "" && i >= 0 {
			dir = filepath.Dir(files[i].Place)
		}
	}

	for _, place := range f.proc.Config.DiskPlaces {
		if dir == "" && holdsFiles(place) {
			dir = place
		}
	}

	if dir == "" {
		return "", api.Advise(fmt.Errorf("%w: volume %s of group %s needs a new disk, and this node has no directory for it", api.ErrConflict, v.GetName(), f.plan.Name),
			"add --dir /path/to/directory, or --disk %s=/path/to/new.img", shell.Word(v.GetName()))
	}

	return filepath.Join(dir, name+"."+clone+".img"), nil
}

// holdsFiles reports whether an entry of disk_places is a directory that is not meant for devices.
func holdsFiles(place string) bool {
	info, err := os.Stat(place)
	underDev, _ := filepath.Rel("/dev", place) // empty for an NBD URI
	return err == nil && info.IsDir() && !filepath.IsLocal(underDev)
}

// clonePoint returns the chosen point, or else the newest one that can be read.
func (f *failover) clonePoint(ctx context.Context) (*rpc.PointInfo, error) {
	if f.point != nil {
		return f.point, nil
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()
	return f.cluster.ExactPoint(ctx, f.id, describe.RPCPoint(f.group.GetHead()))
}

func describePoint(p *rpc.PointInfo) api.Point {
	out := describe.RPCPoint(p.GetPoint())
	out.Time = time.Unix(0, p.GetTime())
	return out
}

func (f *failover) cloneRequest(rec *cloneRecord) api.CloneCreate {
	return api.CloneCreate{
		Group:   f.group.GetName(),
		Point:   rec.Point.ExactLabel(),
		Name:    rec.Name,
		Volumes: slices.Collect(maps.Keys(rec.Places)),
		Places:  rec.Places,
	}
}

// serveClone creates the planned clone of a fenced group, and starts to fill its disks. If the node
// has no NBD server, the machine cannot start on the clone, so serveClone waits for the disks.
func (f *failover) serveClone(ctx context.Context) error {
	if f.planned != nil {
		if err := f.createClone(ctx); err != nil {
			return err
		}
	}

	if f.plan.Clone == nil {
		return nil
	}

	keepFilling(f.proc.Files, f.site.clones, f.site.recordDir(f.group), f.plan.Clone.Name)

	return f.until(ctx, func() (bool, error) {
		switch c := f.plan.Clone; {
		case c == nil:
			return false, f.takenError()
		case c.Filled && c.Total > 0 && c.Volumes[0].Attach.NBD == "":
			// The machine will write to the files, which the clone would report as damage.
			return false, f.deleteClone(ctx, c.Name)
		case startable(c):
			return true, nil
		case c.Error != "" || c.Total == 0:
			return false, unfilledError(c)
		default:
			f.report(api.Progress{What: stepFill, Done: c.Done, Total: c.Total, Unit: "bytes"})
			return false, nil
		}
	})
}

func unfilledError(c *api.MigrationClone) error {
	return fmt.Errorf("%w: clone %s was deleted or cannot be filled: %s", api.ErrUnavailable, c.Name, c.Error)
}

func (f *failover) createClone(ctx context.Context) error {
	if !describe.FailedOver(f.group) {
		return f.takenError()
	}

	point, err := f.clonePoint(ctx) // the newest point may have changed until the fence
	if err != nil {
		return err
	}

	rec := f.planned
	rec.Term, rec.Point = f.site.fenceTerm(f.group), describePoint(point)
	if err := writeRecord(f.proc.Files, f.site.recordDir(f.group), cloneFile, *rec); err != nil {
		return err
	}

	f.reserveClone(rec, point)
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	if rec.Chosen { // the group's future points will continue from the content of this one
		if err := f.cluster.ContinueDefinition(ctx, f.group, point); err != nil {
			f.proc.Log.Warn("cannot carry the machine definition of the chosen point forward", "group", f.plan.Name, "err", err,
				"to_set_it_again", "weir group machine GROUP --from FILE")
		}
	}

	if err := f.site.clones.ServeDestination(ctx, point, f.cloneRequest(rec)); err != nil {
		return err
	}

	f.planned = nil
	if rec.Chosen {
		f.proc.Event("warning", "failover.done", fmt.Sprintf("the machine of group %s can start from point %d on clone %s; nothing protects it yet", f.plan.Name, rec.Point.End, rec.Name))
	}
	return f.refresh(ctx)
}
