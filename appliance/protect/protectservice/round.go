package protectservice

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/shell"
)

// round is an open round.
type round struct {
	id      string
	began   time.Time // by the gateway's clock
	lease   time.Duration
	plan    api.Round                    // as the protector received it
	volumes map[string]*intercept.Volume // by disk
	serves  []*request
	stalled bool // replication was waiting for a round when this one began

	hashKey   leaf.Key               // of the chunk hashes, if the gateway has the content
	schemes   map[string]leaf.Scheme // of the volumes when the round began, by disk
	refreshed sync.Once              // fetches the leaves that a piece of the conversion has made stale

	firstChange sync.Once // opens the round in the write path
	written     atomic.Int64
	unsent      atomic.Int64          // without a local copy: bytes that the gateway may hold for the machine
	failed      atomic.Pointer[error] // a write failed, so the round cannot be sealed
	renewed     time.Time             // guarded by machine.mu
	damaged     map[chunkName]bool    // the chunks that a check found damaged in the copy; guarded by machine.mu while the round is open
}

type chunkName struct {
	disk string
	off  int64
}

const (
	leaseDefault = 30 * time.Second
	leaseMax     = time.Hour
	textBytesMax = 2048 // of a text from a protector

	// beginPatience is how long a new round waits for a snapshot, a verification or a cutover to
	// release the volumes.
	beginPatience = 10 * time.Second
)

func newID() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// begin opens a round.
func (m *machine) begin(ctx context.Context, groups volumeNames, in api.RoundBegin) (api.Round, error) {
	if in.Identity == "" || len(in.Identity) > textBytesMax {
		return api.Round{}, api.At("identity", fmt.Errorf("%w: the identity must have 1 to %d bytes", api.ErrInvalid, textBytesMax))
	}
	if in.Lease < 0 || in.Lease > leaseMax.Seconds() {
		return api.Round{}, api.At("lease_seconds", fmt.Errorf("%w: a lease may last up to %s", api.ErrInvalid, leaseMax))
	}

	m.restoreLeaves(ctx)
	ctx, cancel := context.WithTimeout(ctx, beginPatience)
	defer cancel()

	for {
		out, released, err := m.tryBegin(ctx, groups, in)
		if released == nil {
			return out, err
		}
		select {
		case <-released:
		case <-m.life.Done():
		case <-ctx.Done():
			return api.Round{}, err
		}
	}
}

// tryBegin opens a round, or returns a channel after whose closing the caller should try again,
// with the reason as the error.
func (m *machine) tryBegin(ctx context.Context, groups volumeNames, in api.RoundBegin) (_ api.Round, released <-chan struct{}, err error) {
	m.changing.Lock()
	defer m.changing.Unlock()

	if err := cmp.Or(m.checkAccepting(), m.checkIdentity(in.Identity), m.sys.CheckWritable()); err != nil {
		return api.Round{}, nil, err
	}

	m.mu.Lock()
	held, changed := m.holds > 0, m.changed
	m.contact = time.Now()
	m.mu.Unlock()

	if held && !m.path.Stalled() { // the holder may be waiting for a commit
		return api.Round{}, changed, fmt.Errorf("%w: no round can begin while group %s is being verified or cut over", api.ErrUnavailable, m.name)
	}

	m.dropRound()
	defer groups.BeginChange()()

	m.noteIntact()
	m.firstCopy.allocated.Store(in.Allocated)
	if err := cmp.Or(m.checkDisks(groups, in.Disks), m.checkFirstCopyFits(in.Allocated)); err != nil {
		return api.Round{}, nil, err
	}
	if done, err := m.rollBackMissingLocked(in.Disks); err != nil {
		return api.Round{}, done, err
	}
	if err := m.storeChecksLocked(); err != nil {
		return api.Round{}, nil, err
	}
	if err := m.noteReturnedDisks(in.Disks); err != nil {
		return api.Round{}, nil, err
	}

	if m.stored.Load().Identity == "" {
		if err := m.change(func(r *record) { r.Identity = in.Identity }); err != nil {
			return api.Round{}, nil, err
		}
	}

	r := &round{
		id:      newID(),
		began:   m.sys.Now(),
		lease:   cmp.Or(seconds(in.Lease), leaseDefault),
		volumes: make(map[string]*intercept.Volume),
		damaged: make(map[chunkName]bool),
		hashKey: leaf.NewKey(),
		schemes: make(map[string]leaf.Scheme),
	}

	out := api.Round{ID: r.id}
	if m.path.LocalCopy() == intercept.FullCopy {
		out.HashKey = r.hashKey.Bytes()
	}

	for _, d := range in.Disks {
		v, err := m.volumeFor(ctx, d)
		if err != nil {
			return api.Round{}, nil, fmt.Errorf("disk %s: %w", d.Name, err)
		}
		r.volumes[d.Name], out.Disks = v, append(out.Disks, m.stored.Load().plan(d, v))
		r.schemes[d.Name] = v.Scheme()
	}

	if err := m.applyInheritedLocked(r, out.Disks); err != nil {
		return api.Round{}, nil, err
	}

	r.stalled = m.path.Stalled()
	r.unsent.Store(m.unsentBytes())
	out.MaySkip = !m.path.RoundOpen() && m.stored.Load().Last != nil
	m.mu.Lock()
	defer m.mu.Unlock()

	r.serves, r.renewed = m.servedByLocked(in.Request), time.Now()
	for _, d := range out.Disks {
		check := m.planCheck(r, d)
		out.Checks = append(out.Checks, check)
		out.MaySkip = out.MaySkip && d.Since != "" && check.Range.Len == 0 && len(check.Lost) == 0
	}

	dropped := func(d diskRecord) bool { return !d.Removed && !hasDisk(in.Disks, d.Name) }
	out.MaySkip = out.MaySkip && len(r.serves) == 0 && !slices.ContainsFunc(m.stored.Load().Disks, dropped)
	r.plan, m.round = out, r
	m.notifyLocked()
	return out, nil, nil
}

// checkIdentity refuses the rounds of a second machine, which would replace the copy of the first.
func (m *machine) checkIdentity(identity string) error {
	if r := m.stored.Load(); r.Identity != "" && r.Identity != identity {
		return api.Advise(fmt.Errorf("%w: the name %s belongs to another machine (%s)", api.ErrConflict, m.name, cmp.Or(r.Source, r.Identity)), "%s",
			api.Step("use another name; or, if this machine replaces the other one, stop its protection first", "weir protect stop "+shell.Word(m.name)))
	}
	return nil
}

// find returns the open round if it has the given ID, and renews its lease.
func (m *machine) find(id string) (*round, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.round == nil || m.round.id != id {
		return nil, fmt.Errorf("%w: round %.16s of machine %s is not open; its lease has expired, it has ended, or the gateway was restarted", api.ErrConflict, id, m.name)
	}
	m.contact, m.round.renewed = time.Now(), time.Now()
	return m.round, nil
}

// use calls f with the volume of a disk, after checking the range. The round cannot end before f
// returns.
func (m *machine) use(at api.RoundDiskName, off, n int64, f func(*round, *intercept.Volume) error) error {
	m.writing.RLock()
	defer m.writing.RUnlock()

	r, err := m.find(at.Round)
	if err != nil {
		return err
	}

	v := r.volumes[at.Disk]
	if v == nil {
		return fmt.Errorf("%w: round %s has no disk %.64q", api.ErrNotFound, r.id, at.Disk)
	}
	if err := target.CheckRange(off, n, v.Size()); err != nil {
		return fmt.Errorf("%w: disk %s: %w", api.ErrInvalid, at.Disk, err)
	}
	return f(r, v)
}

// dropRound closes the open round once none of its calls uses a volume any more, and returns it, or
// nil. changing must be locked.
func (m *machine) dropRound() *round {
	m.writing.Lock()
	defer m.writing.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.round
	m.round = nil
	return r
}

// closeRound aborts the open round, if there is one, and fails the requests that it served.
// changing must be locked.
func (m *machine) closeRound(reason string) {
	if r := m.dropRound(); r != nil {
		m.noteAborted(r, reason)
	}
}

func (m *machine) noteAborted(r *round, reason string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.aborted = reason
	m.answerLocked(r.serves, m.noRoundError(reason))
}

// expireLocked aborts the open round if its lease has expired.
func (m *machine) expireLocked() {
	m.mu.Lock()
	r := m.round
	expired := r != nil && time.Since(r.renewed) > r.lease
	m.mu.Unlock()
	if expired {
		m.closeRound(fmt.Sprintf("the protector was unreachable for %s during a round", r.lease))
	}
}

// abort ends a round without a recovery point.
func (m *machine) abort(id string, in api.RoundAbort) error {
	m.changing.Lock()
	defer m.changing.Unlock()
	r, err := m.find(id)
	if err != nil {
		return err
	}
	if found := in.Difference; found != nil && r.volumes[found.Disk] != nil {
		return m.noteDifferenceLocked(r, *found)
	}
	m.closeRound(cmp.Or(clean(in.Reason), "the protector aborted the round"))
	return nil
}

// seal makes a round a recovery point.
func (m *machine) seal(id string, in api.RoundSeal) (api.SealedRound, error) {
	m.changing.Lock()
	defer m.changing.Unlock()

	if last := m.stored.Load().Last; last != nil && last.ID == id { // the reply was lost
		return *last, nil
	}
	if _, err := m.find(id); err != nil {
		return api.SealedRound{}, err
	}

	r := m.dropRound()
	in.Doubt = clean(in.Doubt)
	if in.Doubt != "" {
		m.refuseRequests(r, in.Doubt)
	}

	neglected := r.neglected(in.Checked)
	sealed, err := m.sealLocked(r, in, neglected)
	if err != nil {
		m.noteAborted(r, err.Error())
		return api.SealedRound{}, err
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	m.aborted, m.report.Error, m.report.Waiting = "", "", ""
	m.shutOff, m.doubt, m.pointFirst = in.ShutOff, in.Doubt, false

	for _, q := range r.serves {
		if m.requestLocked(q.id) >= 0 {
			q.neglected = slices.ContainsFunc(neglected, func(disk string) bool { return slices.Contains(q.check, r.volumes[disk]) })
		}
	}

	m.answerLocked(r.serves, nil)
	return sealed, nil
}

// refuseRequests fails the requests for the machine's present state, which the closed round r may
// not show.
func (m *machine) refuseRequests(r *round, reason string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.answerLocked(r.serves, m.noRoundError(reason))
	r.serves = nil
}

// pointTime returns the time of r's recovery point. The disks of a machine that is off show the
// time of their last change, so that an old state is not presented as a new one. The write path
// keeps the times of the points in order.
func (m *machine) pointTime(r *round, in api.RoundSeal, moment time.Time) time.Time {
	last := m.stored.Load().Last
	if !in.ShutOff || len(r.serves) > 0 || last == nil {
		return moment
	}
	changed := m.sys.Now().Add(-seconds(max(in.Age, 0))).UTC()
	return slices.MaxFunc([]time.Time{changed, last.Moment, m.checks.Load().newestSuspect().Found}, time.Time.Compare)
}

func (m *machine) sealLocked(r *round, in api.RoundSeal, neglected []string) (api.SealedRound, error) {
	if failed := r.failed.Load(); failed != nil {
		return api.SealedRound{}, *failed
	}
	if in.Skipped && (!r.plan.MaySkip || m.path.RoundOpen()) {
		return api.SealedRound{}, fmt.Errorf("%w: round %s cannot be skipped", api.ErrInvalid, r.id)
	}
	if err := m.checkActive(); err != nil {
		return api.SealedRound{}, err
	}
	if err := m.syncRefilled(r); err != nil {
		return api.SealedRound{}, err
	}

	for _, v := range r.volumes {
		if group.VolumeIn(m.path, v.Name()) != v {
			return api.SealedRound{}, fmt.Errorf("%w: volume %s was deleted during the round", api.ErrConflict, v.Name())
		}
	}

	if in.Machine != nil {
		if err := m.setDefinition(*in.Machine); err != nil {
			return api.SealedRound{}, err
		}
	}

	if err := m.noteFullReadsLocked(r); err != nil {
		return api.SealedRound{}, err
	}

	now := m.sys.Now()
	took := max(now.Sub(r.began).Seconds(), 0)
	sealed := api.SealedRound{
		ID:          r.id,
		Moment:      now.Add(-seconds(min(max(in.Age, 0), took))).UTC(),
		Seconds:     took,
		Written:     r.written.Load(),
		Application: in.Application,
		Compare:     clean(in.Compare),
	}

	if in.Skipped && !in.ShutOff { // the source was inspected before the round began
		sealed.Moment = now.Add(-seconds(max(in.Age, 0))).UTC()
	}

	committed, _ := m.committedMoment(m.stored.Load())
	end, err := m.sealPath(r, m.pointTime(r, in, sealed.Moment))
	if err != nil {
		return api.SealedRound{}, apierr.FromVolume(err)
	}

	sealed.End = uint64(end)
	if in.Skipped {
		noteErr := m.noteSkipped(&sealed, committed)
		settleErr := m.settleUnverifiedLocked(r)
		return sealed, errors.Join(noteErr, settleErr)
	}

	var removed []string
	err = m.change(func(rec *record) {
		rec.First, rec.Last, rec.Moment = cmp.Or(rec.First, end), &sealed, committed
		rec.Disks, removed = m.disksAfter(r, rec.Disks)
		for _, disk := range neglected {
			rec.forget(disk, "its protector cannot check or repair parts of a disk")
		}
	})
	if err != nil {
		return api.SealedRound{}, err
	}

	before := m.checks.Load()
	noteErr := m.noteCheckedLocked(r, in.Checked)
	settleErr := m.settleUnverifiedLocked(r)
	if err := errors.Join(noteErr, settleErr); err != nil { // the round is a point all the same
		m.log.Warn("the progress of the comparison is not stored yet", "machine", m.name, "err", err)
	}
	if sealed.Compare == "" {
		m.reportComparedSoon(before)
	}

	for _, disk := range removed {
		m.sys.Event("warning", "machine.disk_removed", m.removedText(disk))
	}

	if sealed.Compare != "" {
		m.sys.Event("info", "machine.compared", fmt.Sprintf("machine %s was read in full (%s), and the round is sealed", m.name, sealed.Compare))
	}
	return sealed, nil
}

// sealPath returns the end of the point that shows r. A round that has changed nothing shares the
// point of the round before it, unless it was requested. Identical points would push the machine's
// history out of the retention.
func (m *machine) sealPath(r *round, moment time.Time) (ident.Seq, error) {
	last := m.stored.Load().Last
	if last != nil && ident.Seq(last.End) == m.path.LastSeq() && !m.path.RoundOpen() && len(r.serves) == 0 {
		return ident.Seq(last.End), nil
	}
	return m.path.SealRound(moment, m.storeRounds)
}

// setDefinition stores the machine's definition for the round that is being sealed. An invalid one
// is only a warning, because the disks can be recovered without it.
func (m *machine) setDefinition(def api.MachineDefinition) error {
	encoded, err := json.Marshal(def)
	if err != nil || string(encoded) != m.definition {
		m.path.BeginRound()
	}

	err = m.sys.SetMachine(def)
	if err != nil && !errors.Is(err, api.ErrInvalid) {
		return fmt.Errorf("storing the machine's definition: %w", err)
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	m.invalid, m.definition, m.copyWarnings = err, string(encoded), def.Warnings
	return nil
}

// disksAfter returns the records of the disks once r is sealed, and the names of the disks that r
// is the first round to lack.
func (m *machine) disksAfter(r *round, before []diskRecord) (after []diskRecord, removed []string) {
	for _, d := range r.plan.Disks {
		after = append(after, diskRecord{SourceDisk: d.SourceDisk, Volume: r.volumes[d.Name].ID().UUID, Since: r.id})
	}

	for _, v := range m.path.Volumes() {
		d := m.diskOf(v)
		if r.volumes[d.Name] != nil {
			continue
		}
		after = append(after, diskRecord{SourceDisk: d, Volume: v.ID().UUID, Removed: true})
		if !slices.ContainsFunc(before, func(b diskRecord) bool { return b.Name == d.Name && b.Removed }) {
			removed = append(removed, d.Name)
		}
	}

	return after, removed
}
