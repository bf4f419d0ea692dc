package protection

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/shell"
)

// round is an open round.
type round struct {
	id      string
	began   time.Time // by the gateway's clock
	lease   time.Duration
	disks   []api.SourceDisk
	volumes map[string]*intercept.Volume // by disk
	serves  []*request

	written atomic.Int64
	failed  atomic.Pointer[error] // a write failed, so the round cannot be sealed
	renewed time.Time             // guarded by machine.mu
}

const (
	leaseDefault = 30 * time.Second
	leaseMax     = time.Hour
	textBytesMax = 2048 // of a text from a protector

	// beginPatience is how long a new round waits for a snapshot, a verification or a cutover to release the volumes.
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
			return api.Round{}, fmt.Errorf("%w: no round can begin while group %s is being verified or cut over", api.ErrUnavailable, m.name)
		}
	}
}

// tryBegin opens a round, or returns a channel after whose closing the caller should try again.
func (m *machine) tryBegin(ctx context.Context, groups volumeNames, in api.RoundBegin) (_ api.Round, released <-chan struct{}, err error) {
	m.changing.Lock()
	defer m.changing.Unlock()
	if err := cmp.Or(m.checkActive(), m.checkIdentity(in.Identity), m.sys.CheckWritable()); err != nil {
		return api.Round{}, nil, err
	}
	m.mu.Lock()
	held, changed := m.holds > 0, m.changed
	m.contact = time.Now()
	m.mu.Unlock()
	if held {
		return api.Round{}, changed, nil
	}
	m.dropRound()
	defer groups.BeginChange()()
	m.noteIntact()
	if err := cmp.Or(m.checkDisks(groups, in.Disks), m.checkMissingDisks(in.Disks)); err != nil {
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
	r := &round{id: newID(), began: m.sys.Now(), lease: cmp.Or(seconds(in.Lease), leaseDefault), disks: slices.Clone(in.Disks),
		volumes: make(map[string]*intercept.Volume)}
	out := api.Round{ID: r.id}
	m.path.BeginRound()
	for _, d := range in.Disks {
		v, err := m.volumeFor(ctx, d)
		if err != nil {
			return api.Round{}, nil, fmt.Errorf("disk %s: %w", d.Name, err)
		}
		r.volumes[d.Name], out.Disks = v, append(out.Disks, m.stored.Load().plan(d, v))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	r.serves, r.renewed = m.servedByLocked(in.Request), time.Now()
	m.round = r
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

// use calls f with the volume of a disk, after checking the range. The round cannot end before f returns.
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

// modify is use for a call that changes the volume.
func (m *machine) modify(at api.RoundDiskName, off, n, sent int64, f func(*intercept.Volume) error) error {
	return m.use(at, off, n, func(r *round, v *intercept.Volume) error {
		m.mu.Lock()
		delete(m.intact, v.ID())
		m.mu.Unlock()
		if err := f(v); err != nil {
			err = fmt.Errorf("%w: the gateway cannot write volume %s: %w", api.ErrUnavailable, v.Name(), err)
			r.failed.Store(&err)
			return err
		}
		r.written.Add(sent)
		return nil
	})
}

func (m *machine) write(at api.RoundDiskName, p []byte, off int64) error {
	if len(p) > api.RoundWriteMax {
		return fmt.Errorf("%w: a write may have up to %d bytes", api.ErrTooLarge, api.RoundWriteMax)
	}
	return m.modify(at, off, int64(len(p)), int64(len(p)), func(v *intercept.Volume) error { return v.WriteAt(p, off, false) })
}

func (m *machine) zero(at api.RoundDiskName, off, n int64) error {
	return m.modify(at, off, n, 0, func(v *intercept.Volume) error { return v.WriteZeroes(off, n, 0) })
}

// hashStep is the number of bytes that hashes reads at once.
const hashStep = 1 << 20

// hashes returns the chunk hashes of a range of a disk's volume. It reads the data, so that a comparison also replaces damaged chunks.
func (m *machine) hashes(ctx context.Context, at api.RoundDiskName, off, n int64) ([]uint64, error) {
	if off%protect.ChunkBytes != 0 || n > api.RoundHashesMax {
		return nil, fmt.Errorf("%w: hashes must begin at a multiple of %d, and cover at most %d bytes", api.ErrInvalid, protect.ChunkBytes, api.RoundHashesMax)
	}
	// What a comparison writes is not in the source's list of changes.
	err := m.use(at, off, n, func(*round, *intercept.Volume) error {
		if d, _ := m.stored.Load().disk(at.Disk); d.Since == "" {
			return nil
		}
		return m.change(func(r *record) { r.forget(at.Disk, "the comparison of disk "+at.Disk+" was interrupted") })
	})
	if err != nil {
		return nil, err
	}
	out := make([]uint64, (n+protect.ChunkBytes-1)/protect.ChunkBytes)
	var buf []byte
	for next, end := off, off+n; next < end && err == nil; {
		err = cmp.Or(ctx.Err(), m.use(at, off, n, func(_ *round, v *intercept.Volume) error {
			if next = v.DataFrom(next, end); next == end {
				return nil
			}
			if next -= next % protect.ChunkBytes; buf == nil {
				buf = make([]byte, hashStep)
			}
			for chunk := range slices.Chunk(buf[:min(hashStep, end-next)], protect.ChunkBytes) {
				if v.Inspect(chunk, next) != nil {
					_, _ = rand.Read(chunk) // an unreadable chunk must differ; never fails
				}
				out[(next-off)/protect.ChunkBytes] = protect.ChunkHash(chunk)
				next += int64(len(chunk))
			}
			return nil
		}))
	}
	return out, err
}

// dropRound closes the open round once none of its calls uses a volume any more, and returns it, or nil. changing must be locked.
func (m *machine) dropRound() *round {
	m.writing.Lock()
	defer m.writing.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.round
	m.round = nil
	return r
}

// closeRound aborts the open round, if there is one, and fails the requests that it served. changing must be locked.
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
	if _, err := m.find(id); err != nil {
		return err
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
	sealed, err := m.sealLocked(r, in)
	if err != nil {
		m.noteAborted(r, err.Error())
		return api.SealedRound{}, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.aborted, m.report.Error, m.report.Waiting = "", "", ""
	m.answerLocked(r.serves, nil)
	return sealed, nil
}

func (m *machine) sealLocked(r *round, in api.RoundSeal) (api.SealedRound, error) {
	if failed := r.failed.Load(); failed != nil {
		return api.SealedRound{}, *failed
	}
	if err := m.checkActive(); err != nil {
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
	now := m.sys.Now()
	took := max(now.Sub(r.began).Seconds(), 0)
	sealed := api.SealedRound{ID: r.id, Moment: now.Add(-seconds(min(max(in.Age, 0), took))).UTC(), Seconds: took, Written: r.written.Load(),
		Application: in.Application, Compare: clean(in.Compare)}
	committed, _ := m.committedMoment(m.stored.Load())
	end, err := m.path.SealRound(sealed.Moment, m.storeRounds)
	if err != nil {
		return api.SealedRound{}, apierr.FromVolume(err)
	}
	sealed.End = uint64(end)
	var removed []string
	err = m.change(func(rec *record) {
		rec.First, rec.Last, rec.Moment = cmp.Or(rec.First, end), &sealed, committed
		rec.Disks, removed = m.disksAfter(r, rec.Disks)
	})
	if err != nil {
		return api.SealedRound{}, err
	}
	for _, disk := range removed {
		m.sys.Event("warning", "machine.disk_removed", m.removedText(disk))
	}
	if sealed.Compare != "" {
		m.sys.Event("info", "machine.compared", fmt.Sprintf("machine %s was read in full (%s), and the round is sealed", m.name, sealed.Compare))
	}
	return sealed, nil
}

// setDefinition stores the machine's definition for the round that is being sealed. An invalid one is only a warning, because the disks
// can be recovered without it.
func (m *machine) setDefinition(def api.MachineDefinition) error {
	err := m.sys.SetMachine(def)
	if err != nil && !errors.Is(err, api.ErrInvalid) {
		return fmt.Errorf("storing the machine's definition: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.invalid = err
	return nil
}

// disksAfter returns the records of the disks once r is sealed, and the names of the disks that r is the first round to lack.
func (m *machine) disksAfter(r *round, before []diskRecord) (after []diskRecord, removed []string) {
	for _, d := range r.disks {
		after = append(after, diskRecord{SourceDisk: d, Volume: r.volumes[d.Name].ID().UUID, Since: r.id})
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
