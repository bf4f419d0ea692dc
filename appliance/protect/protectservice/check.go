package protectservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/shell"
)

const (
	lostMax    = 1024    // ranges of a disk that one round reads again
	wantedMax  = 1 << 20 // likewise, of the ranges that replication waits for
	suspectMax = 32      // beyond this, the oldest spans of suspect points are joined

	// differenceAlert is how long a difference raises an alert, unless a verification succeeds
	// earlier.
	differenceAlert = 7 * 24 * time.Hour
)

func (m *machine) pace() pace {
	r := m.stored.Load()
	p := pace{period: m.checks.Load().period(), interval: r.every()}
	if r.Last != nil && r.Last.Compare == "" { // bounded, because long checks must not lead to longer ones
		p.interval = min(max(p.interval, seconds(r.Last.Seconds)), 4*p.interval)
	}
	return p
}

// planCheck says what r must read of a disk besides its changes. mu must be locked.
func (m *machine) planCheck(r *round, d api.RoundDisk) api.RoundCheck {
	if d.Since == "" {
		return api.RoundCheck{}
	}

	v := r.volumes[d.Name]
	out := api.RoundCheck{Range: api.Range{Len: d.Size}, Lost: lostChunks(v)}
	if m.checkUndamaged(d.Name) != nil { // the result is known, and the tracked changes must still be copied
		return api.RoundCheck{Lost: out.Lost}
	}

	if have, ok := m.checks.Load().coverageOf(v.ID().UUID, d.Size); ok && !r.verifies(v) {
		out.Range = have.due(r.began, m.pace())
		if slices.ContainsFunc(r.serves, func(q *request) bool { return q.kind == lastRound }) {
			out.Range = api.Range{} // a slice would prolong the outage
		} else if have.Urgent && m.pointFirst {
			out.Range = api.Range{}
		} else if have.Urgent && len(r.serves) == 0 {
			out.Range, out.Background = api.Range{Off: have.Next, Len: d.Size - have.Next}, true
		}
	}

	return out
}

// lostChunks returns the runs of chunks in which v is known to be unreadable, or replication needs
// content again.
func lostChunks(v *intercept.Volume) (out []api.Range) {
	list, _ := v.Unreadable(lostMax)
	list = append(list, v.Wanted(wantedMax)...)
	slices.SortFunc(list, func(a, b target.Range) int { return cmp.Compare(a.Off, b.Off) })
	for _, r := range list {
		off, end := r.Off-r.Off%protect.ChunkBytes, min(alignChunk(r.End()), v.Size())
		if last := len(out) - 1; last >= 0 && out[last].Off+out[last].Len >= off {
			off, end, out = out[last].Off, max(end, out[last].Off+out[last].Len), out[:last]
		}
		out = append(out, api.Range{Off: off, Len: end - off})
	}
	return out
}

// checkedBytes returns how much of its check the round has completed for disk i, or the disk's size
// if all of it equals the source.
func (r *round) checkedBytes(i int, reported *api.RoundChecked) int64 {
	d := r.plan.Disks[i]
	switch {
	case d.Since == "":
		return d.Size
	case reported == nil || i >= len(reported.Bytes):
		return 0
	case reported.Bytes[i] == d.Size:
		return d.Size
	case reported.Bytes[i] >= r.plan.Checks[i].Range.Len:
		return r.plan.Checks[i].Range.Len
	}

	return max(reported.Bytes[i], 0) / protect.ChunkBytes * protect.ChunkBytes
}

// noteCheckedLocked records the checks of a round that has been sealed. They count from the start
// of the round, because a source may check in several steps before the round's moment. changing
// must be locked.
func (m *machine) noteCheckedLocked(r *round, reported *api.RoundChecked) error {
	var all []coverage
	progress := false
	for i, d := range r.plan.Disks {
		id, n := r.volumes[d.Name].ID().UUID, r.checkedBytes(i, reported)
		keyed := m.checkedWithKey(r, d.Name)

		switch have, ok := m.checks.Load().coverageOf(id, d.Size); {
		case n == d.Size:
			have = covered(id, n, r.began.UTC())
			have.Keyed = keyed
			all, progress = append(all, have), true
		case ok && n > 0 && r.plan.Checks[i].Range.Off == have.Next:
			all, progress = append(all, have.afterSlice(n, keyed, r.began.UTC(), m.pace())), true
		case ok:
			all = append(all, have)
		}
	}

	if !progress && len(all) == len(m.checks.Load().Coverage) {
		return nil
	}
	return m.changeChecksLocked(func(c *checkRecord) { c.Coverage = all })
}

// checkedWithKey reports whether a disk's volume is converted, and r has compared it by keyed hashes.
func (m *machine) checkedWithKey(r *round, disk string) bool {
	if m.path.LocalCopy() != intercept.FullCopy {
		return r.schemes[disk].Keyed()
	}
	return r.volumes[disk].Scheme().Keyed()
}

// neglected returns the disks for which the protector has ignored a requested check or a lost
// range, as a user's own protector may. Such a protector still compares a disk that has no Since.
func (r *round) neglected(reported *api.RoundChecked) (disks []string) {
	for i, d := range r.plan.Disks {
		v, lost := r.volumes[d.Name], r.plan.Checks[i].Lost
		requested := slices.ContainsFunc(r.serves, func(q *request) bool { return q.kind == checkRound && slices.Contains(q.check, v) })
		stillLost := reported == nil && len(lost) > 0 &&
			poison.Read(v.ID(), v.Inspect, make([]byte, min(lost[0].Len, protect.ChunkBytes)), lost[0].Off) != nil
		if stillLost || requested && r.checkedBytes(i, reported) < d.Size {
			disks = append(disks, d.Name)
		}
	}
	return disks
}

// noteDifferenceLocked ends a round whose check has found a difference, and has the next round
// repair the copy. That round also serves the requests. After a restore, it is the disk that is
// wrong. changing must be locked.
func (m *machine) noteDifferenceLocked(r *round, found api.RoundDifference) error {
	m.dropRound()
	i := slices.IndexFunc(found.Chunks, func(c api.Range) bool { return !r.damaged[chunkName{found.Disk, c.Off}] })
	if i < 0 {
		return m.change(func(rec *record) { rec.forget(found.Disk, "the copy of disk "+found.Disk+" is damaged") })
	}

	if restored, err := m.failComparisonLocked(found.Disk, func(d *unverifiedDisk) { d.Damaged = true }); restored {
		m.refuseChecks(m.checkUndamaged(found.Disk))
		return err
	}

	suspect := api.SuspectPoints{
		After: m.checks.Load().compared(m.stored.Load().Disks),
		Found: m.sys.Now().UTC(),
		Disk:  found.Disk,
		Off:   found.Chunks[i].Off,
	}

	text := fmt.Sprintf("machine %s: %s. The next round compares and repairs all disks", m.name, suspect.Text())
	m.sys.Event("error", "machine.differs", text)

	err := m.changeChecksLocked(func(c *checkRecord) {
		// Without coverage, everything is checked again, even if a crash prevents the change of the
		// record below.
		c.Coverage, c.Verified, c.Suspect = nil, false, slices.Concat(c.Suspect, []api.SuspectPoints{suspect})
		if len(c.Suspect) > suspectMax {
			if c.Suspect[0].After.Before(c.Suspect[1].After) {
				c.Suspect[1].After = c.Suspect[0].After
			}
			c.Suspect = c.Suspect[1:]
		}
	})
	forgetErr := m.change(func(rec *record) { rec.forget("", "disk "+found.Disk+" had a change that was not tracked") })
	return errors.Join(err, forgetErr)
}

// refuseChecks fails the requests that wait for a comparison.
func (m *machine) refuseChecks(reason error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.answerLocked(slices.DeleteFunc(slices.Clone(m.requests), func(q *request) bool { return len(q.check) == 0 }), reason)
}

// Suspect implements group.Protector.
func (m *machine) Suspect() []api.SuspectPoints { return m.checks.Load().Suspect }

// describeChecks adds the state of the comparison with the machine.
func (m *machine) describeChecks(out *api.Protection, now time.Time) {
	c := m.checks.Load()
	out.CompareEvery, out.Compared, out.Suspect = c.period().Seconds(), c.compared(m.stored.Load().Disks), c.Suspect
	for _, d := range c.Unverified {
		if !d.comparing() && !out.Ended() {
			out.Warnings = append(out.Warnings, d.problem(m.name))
		}
	}
	if s := c.newestSuspect(); !out.Ended() && !c.Verified && now.Sub(s.Found) < differenceAlert {
		out.Warnings = append(out.Warnings, api.Step(s.Text()+". Later points are repaired. Check what else writes to the disk; then, to end this warning, run",
			"weir verify --group "+shell.Word(m.name)))
	}
}

// compare returns once a round that began after the call has found the volumes equal to the
// machine's disks, or has repaired them.
func (m *machine) compare(ctx context.Context, volumes []*intercept.Volume, report func(api.Progress)) error {
	for {
		if err := m.checkUndamaged(""); err != nil {
			return err
		}
		q := &request{kind: checkRound, check: volumes, progress: report}
		if err := m.await(ctx, q); err != nil {
			return err
		}
		m.release()
		if !q.neglected {
			return nil
		}
	}
}

// Verify implements group.Protector.
func (m *machine) Verify(ctx context.Context, volumes []*intercept.Volume, report func(api.Progress)) *api.VerifyMachine {
	r := m.stored.Load()
	m.mu.Lock()
	takesOrders := r.Kind != api.SourceOther || !m.reported.IsZero()
	m.mu.Unlock()

	if m.ended(r) != "" || !takesOrders {
		return nil
	}

	out, before := &api.VerifyMachine{Machine: m.name}, m.checks.Load().newestSuspect()
	began := m.sys.Now()
	err := m.compare(ctx, volumes, report)
	m.changing.Lock()
	defer m.changing.Unlock()

	if found := m.checks.Load().newestSuspect(); found != before {
		out.Suspect = &found
	} else if err == nil && m.life.Err() == nil && slices.ContainsFunc(volumes, func(v *intercept.Volume) bool { return m.diskOf(v).Name == found.Disk }) {
		err = m.changeChecksLocked(func(c *checkRecord) { c.Verified = true })
	}

	if err == nil && m.life.Err() == nil {
		err = m.acceptUnverifiedLocked(began)
	}
	if err != nil {
		out.Error, out.Damaged = err.Error(), m.checkUndamaged("") != nil
	}

	out.Equal = err == nil && out.Suspect == nil
	return out
}

// PrepareCutover implements group.Protector.
func (m *machine) PrepareCutover(ctx context.Context, report func(api.Progress)) error {
	err := m.compare(ctx, m.path.Volumes(), report)
	m.mu.Lock()
	m.prepared = err == nil
	m.mu.Unlock()
	if damage := m.checkUndamaged(""); damage != nil {
		return damage
	}
	return m.unlessRoundFailed(ctx, err)
}

// followCheck reports the progress of a requested check. It also handles a machine that writes too
// much for a round to be sealed: a completed check is then enough, and a round without the check is
// ended.
func (m *machine) followCheck(q *request) {
	m.changing.Lock()
	m.mu.Lock()
	r, report := m.round, m.report
	current := r != nil && r.id == report.Round
	serves, stuck := current && slices.Contains(r.serves, q), current && report.Waiting != ""
	if serves && stuck {
		var err error
		if !report.Checked || slices.ContainsFunc(r.plan.Disks, func(d api.RoundDisk) bool { return d.Since == "" }) {
			err = m.noRoundError(report.Waiting)
		}
		m.answerLocked([]*request{q}, err)
	}

	replace := stuck && !serves && m.requestLocked(q.id) >= 0
	m.mu.Unlock()
	if replace {
		m.dropRound()
	}
	m.changing.Unlock()

	progress := api.Progress{What: "comparing the copy with machine " + m.name}
	if serves {
		progress.Done, progress.Total, progress.Unit = report.Done, report.Total, "bytes"
	}

	q.progress(progress)
}
