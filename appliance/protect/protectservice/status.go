package protectservice

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/shell"
)

// Describe implements group.Operation.
func (m *machine) Describe(out *api.Group) {
	if m.stored.Load() != nil {
		out.Protection = new(m.describe())
	}
}

// committedMoment returns the moment of the newest committed round, or false if there is none.
func (m *machine) committedMoment(r *record) (time.Time, bool) {
	if head := m.sys.RemainingHead(); head != nil {
		return head.Time, head.Complete()
	}

	committed := m.path.Ledger().Committed
	if r.First == 0 || committed.End < r.First {
		return time.Time{}, false
	}
	if r.Last != nil && committed.End >= ident.Seq(r.Last.End) {
		return r.Last.Moment, true
	}

	moment := cmp.Or(r.Moment, r.Rounds.Began)
	if at := m.sys.HeadSealed(); at.After(moment) {
		moment = at
	}
	return moment, true
}

// InFirstCopy implements group.Protector.
func (m *machine) InFirstCopy() bool {
	_, committed := m.committedMoment(m.stored.Load())
	return !committed
}

// PointAge implements group.Protector.
func (m *machine) PointAge(now time.Time) time.Duration {
	r := m.stored.Load()
	moment, committed := m.committedMoment(r)
	if !committed || m.sys.HasDiverged() && m.ended(r) == api.ProtectionPromoted {
		return 0
	}
	return exposure(moment, now, m.parkedPeriod())
}

// ExplainLag implements group.Protector.
func (m *machine) ExplainLag(l *api.Lag) {
	if l.Bottleneck == api.LagOff || l.Bottleneck == api.LagOperator {
		return
	}

	p := m.describeSource()
	if p.State == api.ProtectionFirstCopy { // it is sent while it is read
		l.Behind = false
		return
	}
	if m.waitsForProvider(m.stored.Load()) {
		l.Behind = l.Behind && (p.Point == nil || p.Overdue)
		return
	}

	l.Behind, l.Bottleneck, l.CatchUp = p.Overdue, api.LagSource, 0
	l.Reason, l.Action = cmp.Or(p.Reason, "the machine is copied every "+api.Age(p.Every)), ""
	if p.Overdue {
		l.Action = api.Step("to see the state of the machine", m.showCommand())
	}
	if p.State == api.ProtectionPaused && p.Overdue {
		l.Action = api.Step("to resume the protection now", "weir protect resume "+shell.Word(m.name))
	}
	if p.State == api.ProtectionStopped {
		l.Action = "protect the machine again; or, if the copy is no longer needed, delete its volumes and its group"
	}
}

// waitsForProvider reports whether a sealed round is not committed yet.
func (m *machine) waitsForProvider(r *record) bool {
	return r.Last != nil && (ident.Seq(r.Last.End) > m.path.Ledger().Committed.End || m.sys.RemainingHead() != nil)
}

// newestPoint returns the provider's newest point, and its time if that is known.
func (m *machine) newestPoint() (ident.Point, time.Time) {
	if head := m.sys.RemainingHead(); head != nil {
		return head.Point, head.Time
	}
	return m.path.Ledger().Committed, m.sys.HeadSealed()
}

// describe returns the machine's status. It makes no network call.
func (m *machine) describe() api.Protection {
	out := m.describeSource()
	m.describeDisks(&out)
	if out.State == api.ProtectionFirstCopy {
		out.FirstCopy = m.describeFirstCopy(&out)
	}
	if out.FirstCopy != nil && out.FirstCopy.Waits() {
		out.Reason = "the first copy is waiting for its turn to be sent"
	}
	return out
}

// describeSource returns the status without the disks.
func (m *machine) describeSource() api.Protection {
	r, now := m.stored.Load(), m.sys.Now()
	out := describeRecord(m.name, r)
	out.LocalCopy = localCopyNames[m.path.LocalCopy()]

	moment, committed := m.committedMoment(r)
	point, pointTime := m.newestPoint()
	if committed {
		out.Point = new(describe.Point(point))
		out.Point.Time, out.PointAge = moment, exposure(moment, now, m.parkedPeriod()).Seconds()
		out.Overdue = m.PointAge(now) > m.sys.LagLimit()
	}

	ended, waits := m.ended(r), m.waitsForProvider(r)
	staging := m.path.Staging()
	out.Leftovers = ended != "" && r.mayHaveTracking()

	m.mu.Lock()
	defer m.mu.Unlock()

	report := m.report
	if out.Reported = m.reported; m.round == nil || m.round.id != report.Round {
		report.Done, report.Total, report.Compare, report.Waiting = 0, 0, "", ""
	}

	if o := m.round; o != nil {
		out.Round = &api.RoundProgress{
			ID:      o.id,
			Began:   o.began,
			Done:    report.Done,
			Total:   report.Total,
			Written: o.written.Load(),
			Compare: report.Compare,
			Left:    secondsLeft(report, now.Sub(o.began)),
		}
	}

	if ended == "" {
		out.Warnings, out.Uncopied = slices.Concat(report.Uncopied, report.Warnings), slices.Clone(report.Uncopied)
	}

	paused := m.pausedUntil()
	parked := clean(report.Parked.Reason)
	failure := cmp.Or(report.Waiting, report.Error, m.aborted)
	switch {
	case ended == api.ProtectionPromoted:
		out.State, out.Reason = ended, "the copy was promoted, so the source is no longer copied"
	case ended != "":
		out.State, out.Reason = ended, "protection was stopped"
	case !paused.IsZero():
		out.State, out.Reason, out.PausedUntil = api.ProtectionPaused, "protection is paused until "+api.TimeText(paused), paused
	case m.reported.IsZero() && r.Identity == "":
		out.State, out.Reason = api.ProtectionWaiting, "no protector has connected yet"
	case m.offlineLocked():
		out.State, out.Reason = api.ProtectionOffline, "the protector has been unreachable for "+api.Age(time.Since(m.contact).Seconds())
	case parked != "" && committed:
		out.State, out.Reason = api.ProtectionShutOff, parked
	case parked != "" && !waits:
		out.State, out.Reason = api.ProtectionFailing, parked
	case report.Waiting != "", failure != "" && report.Compare == "":
		out.State, out.Reason = api.ProtectionFailing, failure
	case !committed && waits:
		out.State, out.Reason = api.ProtectionFirstCopy, "the first copy is at the gateway, and is being sent to the provider"
	case !committed:
		out.State, out.Reason = api.ProtectionFirstCopy, "the first copy is being read"
	case report.Compare != "":
		out.State, out.Reason = api.ProtectionComparing, "whole disks are being compared: "+report.Compare
	case out.Overdue && waits:
		out.State, out.Reason = api.ProtectionActive, "newer rounds are at the gateway, but have not reached the provider"
	case m.round != nil && staging:
		out.State, out.Reason = api.ProtectionActive, "a large round is being sent to the provider in parts"
	case out.Overdue && m.round != nil:
		out.State, out.Reason = api.ProtectionActive, "the current round has been running for "+api.Age(now.Sub(m.round.began).Seconds())
	case m.shutOff:
		out.State = api.ProtectionShutOff
		out.Reason = cmp.Or(m.doubt, "the machine is shut off on this host; if it was started on another one, it must be protected there")
		out.Point.Time = cmp.Or(pointTime, out.Point.Time)
	default:
		out.State = api.ProtectionActive
	}

	if out.State == api.ProtectionActive && len(out.Uncopied) > 0 {
		out.State, out.Reason = api.ProtectionAtRisk, "one of its disks is neither copied nor excluded"
	}

	m.describeChecks(&out, now)
	if m.invalid == nil {
		out.CopyWarnings = m.copyWarnings
	} else if ended == "" {
		out.Warnings = append(out.Warnings, "the machine's definition is not stored with its recovery points: "+m.invalid.Error())
	}

	if m.standby != nil && ended == "" {
		out.Warnings = append(out.Warnings, m.standby.Error())
	}
	return out
}

// describeRecord returns the part of a machine's status that is stored.
func describeRecord(name string, r *record) api.Protection {
	return api.Protection{
		Machine:            name,
		ProtectionSettings: r.ProtectionSettings,
		Started:            r.Started,
		Last:               r.Last,
		Standby:            r.Standby,
		StandbyState:       api.StandbyDisksUnknown,
	}
}

// describeClosed returns the status of a machine whose group is not open, or false if the group in
// dir is an ordinary one. A protection that has ended keeps its state, so that no caller takes it
// for an active one while the group is being opened or deleted.
func describeClosed(name, dir string, closed error) (api.Protection, bool) {
	r, err := readRecord(dir)
	if r == nil && err == nil {
		return api.Protection{}, false
	}
	if r == nil { // the record is unreadable
		r = &record{ProtectionSettings: api.ProtectionSettings{Kind: api.SourceOther}}
	}

	out := describeRecord(name, r)
	out.State, out.Reason = cmp.Or(r.Ended, api.ProtectionFailing), closed.Error()
	out.Leftovers = r.Ended != "" && r.mayHaveTracking()
	return out, true
}

// diskOf returns the disk whose copy v is.
func (m *machine) diskOf(v *intercept.Volume) api.SourceDisk {
	return api.SourceDisk{
		Name:      strings.TrimPrefix(v.Name(), m.volumeName("")),
		Size:      v.Size(),
		BlockSize: v.BlockSize(),
	}
}

func (m *machine) removedText(disk string) string {
	return api.Step(fmt.Sprintf("machine %s no longer has disk %s, so new recovery points hold its old content; if it is gone permanently, run", m.name, disk),
		"weir volume delete "+shell.Word(m.volumeName(disk)))
}

// describeDisks adds the disks and the state of their standby disks.
func (m *machine) describeDisks(out *api.Protection) {
	r := m.stored.Load()
	standby, known := m.sys.StandbyDisks()
	var have, failed, behind int
	volumes := m.path.Volumes()
	for _, v := range volumes {
		d := api.ProtectedDisk{SourceDisk: m.diskOf(v), Volume: v.Name()}
		if was, _ := r.disk(d.Name); was.Removed && was.Volume == v.ID().UUID {
			if d.Removed = true; !out.Ended() {
				out.Warnings = append(out.Warnings, m.removedText(d.Name))
			}
		}

		if i := slices.IndexFunc(standby, func(s api.Disk) bool { return s.VolumeID == v.ID().String() }); i >= 0 {
			s := standby[i]
			d.Standby = s.Place
			switch have++; {
			case !describe.UsableDisk(s.State):
				failed++
			case r.First == 0 || s.Point.End < uint64(r.First):
				behind++
			}
		}

		out.Disks = append(out.Disks, d)
	}

	switch {
	case !known:
	case have == 0 && (r.Standby == nil || out.Ended()):
		out.StandbyState = api.StandbyDisksNone
	case failed > 0:
		out.StandbyState = api.StandbyDisksFailed
	case have < len(volumes) || have == 0:
		out.StandbyState = api.StandbyDisksIncomplete
	case behind > 0:
		out.StandbyState = api.StandbyDisksFilling
	default:
		out.StandbyState = api.StandbyDisksReady
	}
}
