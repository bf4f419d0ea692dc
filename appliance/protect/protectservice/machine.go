package protectservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/shell"
)

// machine is the protection of one open group. Every group has one, which does nothing while it has
// no record. It is safe for concurrent use.
type machine struct {
	name string
	path *intercept.Group
	home home
	sys  system
	log  *slog.Logger

	life    context.Context // ends when the group closes
	endLife context.CancelFunc
	workers sync.WaitGroup

	changing sync.Mutex   // serializes starting and ending the protection, and beginning and ending rounds
	writing  sync.RWMutex // read-locked while a round's call uses a volume

	storing sync.Mutex
	stored  atomic.Pointer[record]      // nil for an ordinary group; replaced, never modified
	checks  atomic.Pointer[checkRecord] // replaced while changing is locked, and never modified

	storedAt time.Time    // when the record was last written; guarded by storing
	expected atomic.Int64 // size of the disks when the protection started, if that was in this process

	// Guarded by changing:
	checksStored bool      // checks is on stable storage
	definition   string    // of the latest round, as JSON
	rollback     *rollback // nil unless one is running, or its result has not been used

	mu       sync.Mutex
	changed  chan struct{} // closed and replaced when the orders, the holds or the record change
	round    *round        // the open round, or nil
	requests []*request    // oldest first
	holds    int           // no round may begin while this is positive
	quiesce  bool          // a cutover has asked for the source to be stopped
	prepared bool          // the latest cutover has compared the whole copy with the running machine
	shutOff  bool          // in the latest sealed round
	doubt    string        // of that round; see api.RoundSeal
	contact  time.Time     // the protector's latest call, or else the opening of the group
	reported time.Time
	report   api.ProtectorReport // the latest
	aborted  string              // why the latest round was aborted; empty after a seal
	standby  error               // why a standby disk could not be added
	invalid  error               // why the machine's latest definition was not stored

	pointFirst bool // no round was sealed since compareSoon, and the next one must not wait for a check

	damageAllowed atomic.Bool                       // see Service.AllowDamage
	inherited     atomic.Pointer[inheritedTracking] // for the next round only

	copyWarnings []string // of the latest definition

	firstCopy copyCount

	intact map[ident.VolumeID]bool // volumes that are known not to have changed since the last seal; guarded by mu
}

func newMachine(name string, path *intercept.Group, home home, sys system, log *slog.Logger) *machine {
	m := &machine{
		name:    name,
		path:    path,
		home:    home,
		sys:     sys,
		log:     log,
		changed: make(chan struct{}),
		contact: time.Now(),
		intact:  make(map[ident.VolumeID]bool),
	}

	m.life, m.endLife = context.WithCancel(context.Background())
	m.checks.Store(new(checkRecord))
	return m
}

// resume puts the stored record into effect, if there is one.
func (m *machine) resume() error {
	r, err := loadRecord(m.home)
	if r == nil {
		return err
	}

	m.loadChecks()
	last := m.path.LastSeq()
	lostRound := r.Last != nil && ident.Seq(r.Last.End) > last
	lostFirst := r.Rounds.PartialUpTo != intercept.FirstRound && r.Rounds.PartialUpTo > last

	if lostRound {
		r.forget("", "the gateway lost the end of its write log")
		r.Last = nil
	}

	if lostFirst {
		r.Rounds.PartialUpTo = intercept.FirstRound
	}
	if r.First > last {
		r.First = 0
	}

	if lostRound || lostFirst { // the lost sequence numbers are about to be used again
		if err := writeRecord(m.home, r); err != nil {
			return err
		}
	}

	if err := m.reserve(m.life); err != nil {
		return err
	}

	m.activate(r)
	return nil
}

// activate puts a stored record into effect.
func (m *machine) activate(r *record) {
	var moment time.Time
	if r.Last != nil {
		moment = r.Last.Moment
	}
	m.path.SetRounds(r.Rounds, moment)
	m.stored.Store(r)
	m.sys.SetRoundInterval(r.every())
	m.sys.SetProtector(m)
}

func (m *machine) startWorkers() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stored.Load() != nil && m.life.Err() == nil {
		m.workers.Go(m.watch)
		m.workers.Go(m.addStandbyDisks)
	}
}

// Stop implements group.Operation.
func (m *machine) Stop() error {
	m.mu.Lock()
	closed := m.life.Err() != nil
	m.endLife()
	m.mu.Unlock()

	m.workers.Wait()
	m.changing.Lock()
	defer m.changing.Unlock()

	if closed || m.stored.Load() == nil {
		return nil
	}

	m.closeRound("the group is being closed")
	m.sys.SetRoundInterval(0)
	if r := m.stored.Load(); r.Last != nil && len(r.Disks) > 0 && r.Disks[0].Since != r.Last.ID {
		_ = m.change(func(*record) {}) // only the time of a skipped round is at stake
	}
	return m.notePromotionLocked()
}

// unfinished reports the protection to the gate.
func (m *machine) unfinished() []gate.Op {
	switch r := m.stored.Load(); {
	case r == nil:
		return nil
	case m.ended(r) == "":
		return []gate.Op{{Kind: gate.MachineCopy}, {Kind: gate.ActiveProtection}}
	}
	return []gate.Op{{Kind: gate.MachineCopy}}
}

// change durably applies fn to a copy of the record.
func (m *machine) change(fn func(*record)) error {
	m.storing.Lock()
	defer m.storing.Unlock()

	r := *m.stored.Load()
	fn(&r)
	if err := writeRecord(m.home, &r); err != nil {
		return fmt.Errorf("storing the protection of machine %s: %w", m.name, err)
	}

	m.stored.Store(&r)
	m.storedAt = time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()

	m.notifyLocked()
	return nil
}

// skippedStoreEvery is how often the record is written while all rounds are skipped. Until the
// first round after a restart, the recovery point may appear that much older than it is.
const skippedStoreEvery = 10 * time.Minute

// noteSkipped records a skipped round. It writes the record only if the round has made a point, or
// that is due.
func (m *machine) noteSkipped(sealed *api.SealedRound, committed time.Time) error {
	m.storing.Lock()
	r := *m.stored.Load()
	due := r.Last.End != sealed.End || time.Since(m.storedAt) >= skippedStoreEvery
	r.Last, r.Moment = sealed, committed
	m.stored.Store(&r)
	m.storing.Unlock()
	if !due {
		return nil
	}
	return m.change(func(*record) {})
}

func (m *machine) notifyLocked() {
	close(m.changed)
	m.changed = make(chan struct{})
}

// ended returns why the protection has ended, or "" if it is active.
func (m *machine) ended(r *record) string {
	if m.sys.Promoted() {
		return api.ProtectionPromoted
	}
	return r.Ended
}

// checkActive returns an error if the protection has ended or the group is being closed.
func (m *machine) checkActive() error {
	switch ended := m.ended(m.stored.Load()); {
	case m.life.Err() != nil:
		return fmt.Errorf("%w: group %s is being closed", api.ErrUnavailable, m.name)
	case ended == api.ProtectionPromoted:
		return fmt.Errorf("%w: the copy of machine %s was promoted, so it accepts no more rounds", api.ErrConflict, m.name)
	case ended != "":
		return fmt.Errorf("%w: protection of machine %s was stopped", api.ErrConflict, m.name)
	}
	return nil
}

// checkAccepting returns an error unless a round may begin.
func (m *machine) checkAccepting() error { return cmp.Or(m.checkActive(), m.checkNotPaused()) }

// watchInterval is the time between two checks of the lease, the protector and the group's owner.
const watchInterval = 500 * time.Millisecond

// watch ends the open round and the requests that can no longer succeed, and records a promotion.
func (m *machine) watch() {
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()

	for {
		select {
		case <-m.life.Done():
			return
		case <-tick.C:
		}

		m.changing.Lock()
		m.expireLocked()
		promotionErr := m.notePromotionLocked()
		sealErr := m.sealIfEmptyLocked()
		refillErr := m.finishRefillLocked()
		err := errors.Join(promotionErr, sealErr, refillErr)
		m.changing.Unlock()

		if err != nil {
			m.log.Debug("the protection could not be updated; retrying", "machine", m.name, "err", err)
		}
	}
}

// notePromotionLocked makes a promotion permanent, so that the protector stays stopped even if the
// group is taken back.
func (m *machine) notePromotionLocked() error {
	r := m.stored.Load()
	if r.Ended == m.ended(r) {
		return nil
	}
	m.closeRound("the copy was promoted")
	if err := m.change(func(r *record) { r.Ended = api.ProtectionPromoted }); err != nil {
		return err
	}
	m.sys.Event("info", "machine.promoted", "the copy of machine "+m.name+" was promoted, so its source is no longer copied")
	return nil
}

func (m *machine) sealIfEmptyLocked() error {
	path := m.path
	if r := m.stored.Load(); r == nil || r.Ended == "" || len(path.Volumes()) > 0 || !path.RoundOpen() || path.Err() != nil {
		return nil
	}
	_, err := path.SealRound(m.sys.Now(), m.storeRounds)
	return err
}

func (m *machine) storeRounds(rounds intercept.Rounds) error {
	return m.change(func(r *record) { r.Rounds = rounds })
}

// start starts the protection, restarts one that has ended, or changes its settings.
func (m *machine) start(ctx context.Context, groups volumeNames, in api.ProtectionStart) error {
	m.changing.Lock()
	defer m.changing.Unlock()

	if err := m.sys.CheckReplicating(); err != nil {
		return err
	}

	ctx, end, err := m.sys.BeginStart(ctx)
	if err != nil {
		return err
	}
	defer end()

	now, was := m.sys.Now().UTC(), m.stored.Load()
	if was != nil {
		if err := m.setLocalCopyLocked(in); err != nil {
			return err
		}
		return m.restartLocked(was, in, now)
	}
	defer groups.BeginChange()()

	if err := m.checkReusable(in.Reuse); err != nil {
		return err
	}

	m.expected.Store(in.DiskBytes)
	r := &record{
		Version:            recordVersion,
		ProtectionSettings: in.ProtectionSettings,
		Started:            now,
		Rounds:             intercept.Rounds{Began: now},
	}

	if len(m.path.Volumes()) == 0 && m.path.LastSeq() == m.path.Ledger().Committed.End { // no earlier state waits for its commit
		r.Rounds.PartialUpTo = intercept.FirstRound
	}
	if err = m.reserve(ctx); err == nil {
		err = writeRecord(m.home, r)
	}

	if err != nil {
		for _, v := range m.path.Volumes() {
			m.sys.Unreserve(v.ID().UUID)
		}
		return err
	}

	m.touch()
	m.activate(r)
	m.startWorkers()
	m.sys.Event("info", "machine.started", "protection of machine "+m.name+" has started")
	copyErr := m.setLocalCopyLocked(in)
	periodErr := m.changeChecksLocked(func(c *checkRecord) { c.Period = in.CompareEvery })
	return errors.Join(copyErr, periodErr)
}

func (m *machine) restartLocked(was *record, in api.ProtectionStart, now time.Time) error {
	err := m.change(func(r *record) {
		in.Source = cmp.Or(in.Source, r.Source)
		if r.ProtectionSettings = in.ProtectionSettings; r.Ended != "" {
			r.Started, r.Identity, r.Ended, r.Removed = now, "", "", false
			r.forget("", "protection was started again")
		}
	})
	if err != nil {
		return err
	}

	m.sys.SetRoundInterval(seconds(in.Every))
	if was.Ended != "" {
		m.mu.Lock()
		m.contact, m.report, m.aborted = time.Now(), api.ProtectorReport{}, ""
		m.mu.Unlock()
		m.sys.Event("info", "machine.started", "protection of machine "+m.name+" has started again")
	}

	return m.changeChecksLocked(func(c *checkRecord) {
		c.Period = cmp.Or(in.CompareEvery, c.Period)
		if was.Ended != "" {
			c.PausedUntil = time.Time{}
			c.Unverified = nil
		}
	})
}

// stop ends the protection. The volumes and the recovery points stay.
func (m *machine) stop() error {
	m.changing.Lock()
	defer m.changing.Unlock()

	if m.ended(m.stored.Load()) != "" {
		return nil
	}
	if m.sys.CutoverRunning() {
		return gate.Op{Kind: gate.Cutover}.Refusal(m.name)
	}
	if err := m.change(func(r *record) { r.Ended = api.ProtectionStopped }); err != nil {
		return err
	}

	m.closeRound("protection was stopped")
	m.sys.Event("warning", "machine.stopped", "protection of machine "+m.name+" was stopped; its recovery points are kept")
	return nil
}

// showCommand returns the command that describes the machine.
func (m *machine) showCommand() string { return "weir protect show " + shell.Word(m.name) }
