package failover

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failover/serveorder"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
)

// A failover that serves a group reserves its disks for the gateway. The reservation outlasts
// interruptions and restarts, and ends when a failover without serving hands the disks out for a
// machine. Without it, a gateway has to accept whatever the disks hold.

// reservation returns the record of the failover or cutover with the given term. A damaged record
// reserves nothing.
func (f *failover) reservation(term uint64) reservation {
	rec, err := readRecord[reservation](f.site.recordDir(f.group), reservedFile)
	if err != nil || rec.Term != term {
		rec = reservation{Term: term}
	}
	if rec.Disks == nil {
		rec.Disks = serveorder.Reservations{}
	}
	return rec
}

// saveReservation only logs a failure, because serving the volumes matters more.
func (f *failover) saveReservation(rec reservation) {
	dir := f.site.recordDir(f.group)
	err := f.proc.Files.MkdirAll(dir)
	if err == nil {
		err = writeRecord(f.proc.Files, dir, reservedFile, rec)
	}
	if err != nil {
		f.proc.Log.Warn("cannot record that the disks are reserved for a gateway, so it may not check them against their hashes", "group", f.plan.Name, "err", err)
	}
}

// endReservation precedes the steps that hand the disks out for a machine.
func (f *failover) endReservation(context.Context) error {
	if f.serve {
		return nil
	}
	return recordAt(f.site.recordDir(f.group), reservedFile).Remove(f.proc.Files)
}

// contentAt describes the named volume at a point, without a mark.
func contentAt(at *rpc.Point, volumes []*rpc.VolumeState, name string) (serveorder.Reserved, bool) {
	point, err := rpc.ToPoint(at)
	i := slices.IndexFunc(volumes, func(v *rpc.VolumeState) bool { return v.GetName() == name })
	if err != nil || i < 0 {
		return serveorder.Reserved{}, false
	}

	v := volumes[i]
	scheme, err := rpc.ToScheme(v.GetScheme())
	if err != nil {
		return serveorder.Reserved{}, false
	}

	var state [16]byte
	copy(state[:], v.GetStateHash())
	return serveorder.Reserved{
		Point:    point,
		Volume:   volumeID(v),
		Size:     v.GetSize(),
		State:    leaf.StateOf(state),
		Boundary: scheme.Boundary,
	}, true
}

// add reserves a disk that the node has finished writing. It leaves out a disk that it cannot
// examine, which no gateway could use either.
func (rec reservation) add(path string, content serveorder.Reserved) {
	mark, err := vm.WriteMark(path)
	if err != nil {
		return
	}
	content.Mark = mark
	rec.Disks[path] = content
}

// reserveStandby reserves a standby disk that is about to be detached at the group's newest
// readable point.
func (f *failover) reserveStandby(d api.Disk) {
	content, found := contentAt(f.group.GetHead(), f.group.GetVolumes(), d.Volume)
	current := found && d.Point.Digest == describe.Point(content.Point).Digest
	if !f.serve || !current || d.Node != f.site.node {
		return
	}
	rec := f.reservation(f.site.fenceTerm(f.group))
	rec.add(d.Place, content)
	f.saveReservation(rec)
}

// reserveClone notes the content that a new clone will write to its disks. deleteClone completes
// their reservation.
func (f *failover) reserveClone(clone *cloneRecord, point *rpc.PointInfo) {
	if !f.serve {
		return
	}

	rec := f.reservation(clone.Term)
	rec.Filling = serveorder.Reservations{}

	for volume, path := range clone.Places {
		delete(rec.Disks, path)
		if content, found := contentAt(point.GetPoint(), point.GetVolumes(), volume); found {
			rec.Filling[path] = content
		}
	}

	f.saveReservation(rec)
}

// deleteClone deletes the clone that has filled its disks. Those stay reserved unless a host has
// written to the clone.
func (f *failover) deleteClone(ctx context.Context, name string) error {
	rec := f.reservation(f.site.fenceTerm(f.group))

	// The gateway must send the blocks in which a chosen point differs from the newest one, and
	// could not read the lost ones.
	incomplete := f.onlyClone && len(f.site.clones.LostBlocks(name)) > 0
	if len(rec.Filling) > 0 && !incomplete {
		for path, content := range rec.Filling {
			rec.add(path, content)
		}
		rec.Filling = nil
		if f.site.clones.Unwritten(name) { // a write after this check changes the marks
			f.saveReservation(rec)
		}
	}

	err := f.site.clones.DeleteClone(ctx, name, false)
	if errors.Is(err, api.ErrNotFound) {
		return nil
	}
	return err
}

// reserveMoved reserves the disks that the cutover of a plan has just detached. A file must show
// that it is unchanged since then.
func (v *serving) reserveMoved() {
	if v.stage != stageMoved || !v.request.unwritten {
		return
	}

	rec := v.reservation(v.placeTerm())
	if len(rec.Disks) > 0 { // the marks of the first attempt apply
		return
	}

	for _, d := range v.disks {
		content, found := contentAt(v.group.GetHead(), v.group.GetVolumes(), d.GetVolume())
		unchanged := d.GetKind() == "block" || v.unwritten(d)
		if found && unchanged {
			rec.add(d.GetPath(), content)
		}
	}

	v.saveReservation(rec)
}

// placeTerm returns the term of the group's live place, which stays the same when the gateway takes
// the group.
func (v *serving) placeTerm() uint64 {
	return cmp.Or(v.group.GetMachine().GetLive().GetTerm(), v.group.GetTerm())
}
