package replicate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/blocksample"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/stages"
	"github.com/weirstor/weir/target/backoff"
)

// Options configure a Shipper: the group, the provider and the gateway's identity.
type Options struct {
	Group       *intercept.Group
	GroupName   string
	Provider    Provider
	Gateway     ident.UUID // ID of the gateway's data directory
	GatewayName string
	Codec       codec.Options
	Logger      *slog.Logger

	Cluster   ident.ClusterID             // known from an earlier session; zero: first contact
	OnCluster func(ident.ClusterID) error // persists the cluster ID of the first session; may be nil
	Term      uint64                      // last session term of an earlier process; 0: unknown
	OnTerm    func(uint64) error          // persists a session's term; may be nil

	Act    Act          // the operator's decision, applied to the next session
	Holder ident.UUID   // the Act takes the group only from this gateway; zero: from any owner
	OnAct  func() error // persists that the Act has been carried out; may be nil

	Pool    *Pool        // resources shared by the gateway's groups; nil: a private Pool
	Weight  int          // the group's weight in the Pool; 0: 100
	SendAll bool         // disables deduplication against blocks that the provider stores
	Carried func() int64 // returns the total bytes delivered to the provider; nil: unknown
	Waiting func() bool  // reports whether a request of the group is queued for the link; nil: never

	// Limited reports whether the group's own bandwidth limit, not the link, is the bottleneck. If
	// it is nil, the limit never is.
	Limited func() bool

	// Throttled reports whether the group's own bandwidth limit has recently delayed its data. If it
	// is nil, the limit never has.
	Throttled func() bool

	// FirstRoundLeft estimates the bytes of a machine's first round that have not reached the
	// provider, including those that are not read yet. If it is nil, only the write log counts.
	FirstRoundLeft func() int64
	// FirstRoundSample returns a sample of the data of that round, or nil. It may itself be nil.
	FirstRoundSample func() *blocksample.Sample

	// Content reads the provider's points. It is needed for Overwrite, and when the gateway's copy
	// is damaged.
	Content Content

	// CheckEvery is how often an idle session is checked. 0 means every 5 s, or up to 9 s where a
	// Pool has many groups.
	CheckEvery time.Duration

	// OnWentBack is called when the cluster was rolled back to an earlier state. It may be nil.
	OnWentBack func(head, committed ident.Point)

	// OnResync is called when a resync commit is committed. It may be nil.
	OnResync func(Resync)

	// ConfirmFence may replace the error that has ended a session, before the error fences the
	// group. It may be nil.
	ConfirmFence func(ctx context.Context, gatewayName string, err error) error

	// OnEmpty is called before the group is sent again to a provider that has lost all of its
	// points. It may be nil.
	OnEmpty func() error

	// Rebase has a group without a local copy replaced by the result of CreateRebased, and returns
	// only if that fails or ctx ends. If it is nil, such a group overwrites the head like any
	// other.
	Rebase func(ctx context.Context, head Head) error

	// BeforeCommit is called before each attempt to commit the point with the given end, after all
	// earlier points are committed. It may be nil.
	BeforeCommit func(ctx context.Context, term uint64, end ident.Seq)
}

// Shipper turns the sealed epochs of one group into points at the provider, in order and exactly
// once each. After a failure it compares the head that the new session reports with the write
// path's ledger, which names the one epoch whose commit may have been sent.
type Shipper struct {
	opt       Options
	share     *share
	packager  *packager
	settings  *liveSettings
	stages    *stages.Meter
	dedup     dedupPolicy
	turn      *turnTaker
	pacer     *pacer
	resync    resyncPolicy
	indexer   *indexer
	converter *converter
	retry     chan struct{} // signalled by Retry to leave the Blocked state
	requeue   requeueRequest
	began     time.Time

	important func([]intercept.EpochVolume) bool // a benchmark replaces it

	progressInterval time.Duration // the constant progressInterval, except in tests

	// current is the epoch being shipped; it outlives a broken session. Owned by Run, as are act
	// and over. Invariant: while current is not nil, Run holds indexer.encoderLock.
	current     *shipment
	ahead       *shipment           // the shipment after current; dropped when the session ends; nil: none
	headVolumes []chain.VolumeState // at the provider's newest point
	lastPart    *stagedPart         // nil before the first staged round
	act         Act
	term        uint64           // term of the last session
	format      uint32           // newest pack format that the session's provider can decode
	overwriting *overwrittenHead // the head that the current epoch overwrites instead of continuing; nil: none
	resuming    bool             // an earlier session may have uploaded packs of the next epoch to ship
	returned    bool             // an epoch was refused and returned, and no point has been committed since

	mu struct {
		sync.Mutex
		status Status

		// shown has copies of the maps in status, which all readers share until the next commit. It
		// is nil until a reader needs it.
		shown *Status
	}
}

// Delays and upload limits of a Shipper.
const (
	reconnectDelayMin = 100 * time.Millisecond
	reconnectDelayMax = 5 * time.Second
	checkEveryDefault = 5 * time.Second
	inlineBytesMax    = 256 << 10 // an epoch's only pack is sent with the commit if it is at most this size
)

// NewShipper returns a Shipper; Run does the work.
func NewShipper(opt Options) *Shipper {
	if opt.Pool == nil {
		opt.Pool = NewPool(PoolOptions{})
	}
	if opt.Codec.WarmBytes == 0 {
		// The indexer fills the index in the background, so packaging never waits for that.
		opt.Codec.WarmBytes = -1
	}

	shipper := &Shipper{
		opt:       opt,
		turn:      newTurnTaker(opt),
		pacer:     newPacer(time.Now, Workers(), &opt.Pool.load),
		important: important,
		settings:  &liveSettings{},
		stages:    stages.NewMeter(time.Now),
		act:       opt.Act,
		term:      opt.Term,
		retry:     make(chan struct{}, 1),
		began:     time.Now(),
		resuming:  true,

		progressInterval: progressInterval,
	}

	// The encoder copies its options, so they must have the share before it is created.
	shipper.share = newShare(opt, shipper.stages)
	shipper.opt.Codec.Crew = shipper.share
	traced := shipper.opt.Codec
	if opt.Carried != nil {
		shipper.opt.Codec.SmallPacks = (&packSizer{carried: opt.Carried}).small
	}

	// Deduplication and resync commits stay off if the provider does not offer them.
	if !opt.SendAll {
		shipper.dedup.lender, _ = opt.Provider.(Deduplicator)
	}
	shipper.resync.group = opt.Group.ID()
	shipper.resync.provider, _ = opt.Provider.(Resyncer)

	shipper.packager = &packager{
		encoder:   codec.NewEncoder(shipper.opt.Codec),
		maps:      make(map[ident.VolumeID]*classify.Map),
		ages:      make(map[ident.VolumeID]int),
		calibrate: shipper.calibrate,
		learn:     shipper.publishMap,
		settings:  shipper.settings,
		tracer:    tracer{options: traced, interval: opt.Group.EpochInterval()},
	}

	shipper.indexer = newIndexer(opt.Group, shipper.packager.encoder, opt.Pool.indexes.claim(), opt.Logger)
	shipper.converter = newConverter(&shipper.opt)
	shipper.SetWeight(opt.Weight)

	shipper.mu.status = Status{
		State:     Connecting,
		Cluster:   opt.Cluster,
		Head:      opt.Group.Ledger().Committed,
		Volumes:   make(map[ident.VolumeID]codec.ClassCounts),
		Encodings: make(map[ident.VolumeID]codec.EncodingCounts),
		Scrambled: make(map[ident.VolumeID]uint64),
	}

	return shipper
}

// publishMap passes a volume's file-system map to the write path's tagger.
func (s *Shipper) publishMap(id ident.VolumeID, m *classify.Map) {
	for _, v := range s.opt.Group.Volumes() {
		if v.ID() == id {
			v.Tagger().SetMap(m)
		}
	}
}

// calibrate passes the results of packaging an epoch, and the settings in force, to the write
// path's taggers.
func (s *Shipper) calibrate(encoder *codec.Encoder, changes []codec.VolumeChange) {
	volumes := s.opt.Group.Volumes()
	for i := range changes {
		change := &changes[i]
		if len(change.Extents) == 0 || change.Whole {
			continue
		}

		k := slices.IndexFunc(volumes, func(v *intercept.Volume) bool { return v.ID() == change.Volume })
		if k < 0 { // the volume was deleted meanwhile
			continue
		}

		model := cmp.Or(s.opt.Codec.Model, engine.Shipped())
		sensitivity := cmp.Or(change.Sensitivity, &s.opt.Codec.Sensitivity)
		tagger := volumes[k].Tagger()
		tagger.SetModel(model, *sensitivity)
		tagger.Learn(encoder.Outcomes(change))
	}
}

// Status returns the current state of the Shipper. Callers share the maps in the result and must
// not modify them. It is safe for concurrent use.
func (s *Shipper) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()

	status := s.mu.status
	if s.mu.shown == nil {
		s.mu.shown = &Status{
			Volumes:   maps.Clone(status.Volumes),
			Encodings: maps.Clone(status.Encodings),
			Scrambled: maps.Clone(status.Scrambled),
		}
	}

	status.Volumes = s.mu.shown.Volumes
	status.Encodings = s.mu.shown.Encodings
	status.Scrambled = s.mu.shown.Scrambled
	status.ConversionWaits = s.converter.obstacle()
	status.ResentBytes = uint64(s.share.resends.total.Load())
	return status
}

// Stages returns the time spent in each stage of replication. It is safe for concurrent use.
func (s *Shipper) Stages() stages.Reading { return s.stages.Reading() }

// Retry makes a Blocked shipper try again.
func (s *Shipper) Retry() {
	select {
	case s.retry <- struct{}{}:
	default:
	}
}

func (s *Shipper) setState(state State, reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.status.State = state
	s.mu.status.Reason = ""
	if reason != nil {
		s.mu.status.Reason = reason.Error()
	}
}

// Run ships epochs until ctx ends, and then returns nil. If the group is fenced or fails, Run
// returns the reason. Uncommitted epochs stay sealed in the write log.
//
// Run also fences a group to which another gateway has written, because local writes could never be
// committed. To resume, reopen the group and give a new Shipper an operator's Act. A rollback of
// the cluster does not fence the group: no other gateway has written, so hosts continue.
func (s *Shipper) Run(ctx context.Context) error {
	s.opt.Pool.running.Add(1)
	defer s.opt.Pool.running.Add(-1)
	defer runUntilEnded(ctx, s.indexer.run)()
	defer runUntilEnded(ctx, s.holdTurns)()
	defer s.drop()
	s.opt.Group.SetAskTurn(s.turn.ask)
	defer s.opt.Group.SetAskTurn(nil)

	delay := reconnectDelayMin
	for {
		began := time.Now()
		err := s.sessions(ctx)
		if s.opt.ConfirmFence != nil {
			err = s.opt.ConfirmFence(ctx, s.opt.GatewayName, err)
		}

		s.stages.Apportion(stages.Connecting)

		// An immediate retry cannot help in these cases.
		switch {
		case ctx.Err() != nil:
			s.setState(Stopped, nil)
			return nil
		case errors.Is(err, rpc.ErrStaleTerm):
			s.opt.Group.Fence(err)
			s.setState(Fenced, err)
			s.opt.Logger.Error("fenced: writes are refused from now on", "group", s.opt.GroupName, "err", err)
			return err
		case s.opt.Group.Err() != nil:
			s.setState(Stopped, err)
			return fmt.Errorf("group %s: %w", s.opt.GroupName, s.opt.Group.Err())
		case diverged(err):
			s.opt.Group.Fence(err)
			s.setState(Blocked, err)
			s.opt.Logger.Error("the group is read-only until an operator decides", "group", s.opt.GroupName, "err", err)
			return err
		case needsOperator(err):
			s.setState(Blocked, err)
			s.opt.Logger.Error("replication is waiting for an operator", "group", s.opt.GroupName, "err", err)
			s.awaitOperator(ctx)
			continue
		}

		s.prepareRetry(err)

		// A session that has lasted shows that the provider works, so the delays start again.
		if time.Since(began) > reconnectDelayMax {
			delay = reconnectDelayMin
		}

		_ = backoff.Sleep(ctx, delay) // the loop checks ctx
		delay = backoff.Policy{First: reconnectDelayMin, Max: reconnectDelayMax}.Next(delay)
	}
}

// prepareRetry decides what the next session does with the current epoch, and reports err, which
// has ended the last session.
func (s *Shipper) prepareRetry(err error) {
	s.resuming = true
	if errors.Is(err, intercept.ErrGivenUp) && s.current != nil {
		s.abandon()
	}

	// Hosts may discard or overwrite data, so the epoch may fit, or avoid the damage, once it is
	// merged with later writes. An epoch whose commit may have been sent must stay as it is.
	tooLarge := errors.Is(err, rpc.ErrFull) && s.overwriting == nil
	mergingMayHelp := tooLarge || damaged(err)
	if mergingMayHelp && s.current != nil && !s.current.sent {
		s.returned = true
		s.drop()
	}

	s.opt.Logger.Warn("session ended; trying again", "group", s.opt.GroupName, "err", err)
	s.noteDamage(err)

	// The details of these refusals are for the log. The cluster's status names the nodes.
	switch {
	case errors.Is(err, rpc.ErrFull) && !errors.Is(err, rpc.ErrAtLimit):
		err = rpc.ErrFull
	case errors.Is(err, rpc.ErrNoQuorum):
		err = rpc.ErrNoQuorum
	}
	s.refused(err)
	s.setState(Connecting, err)
}

// refused records err in the status if it means that the provider accepts no points: rpc.ErrFull,
// rpc.ErrQuota, rpc.ErrDenied or rpc.ErrNoQuorum. The status lasts until a point is committed,
// because the next session opens successfully even if its epoch is then refused again.
func (s *Shipper) refused(err error) {
	for _, e := range []error{rpc.ErrFull, rpc.ErrQuota, rpc.ErrDenied, rpc.ErrNoQuorum} {
		if errors.Is(err, e) {
			s.setRefused(err)
		}
	}
}

func (s *Shipper) setRefused(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.status.Refused = err
}

// noteDamage records err in the status if damaged data ended the session. The status lasts until a
// point is committed.
func (s *Shipper) noteDamage(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if damaged(err) && !errors.Is(err, intercept.ErrGivenUp) {
		s.mu.status.Damage = err
	}
}

// diverged reports whether err means that the group's history has diverged from the cluster's.
func diverged(err error) bool {
	for _, e := range []error{rpc.ErrOwned, rpc.ErrForeign, rpc.ErrHistory, rpc.ErrFork, rpc.ErrOtherGroup} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// needsOperator reports whether err cannot be resolved by retrying, although no other gateway is
// known to have written.
func needsOperator(err error) bool {
	return errors.Is(err, ErrStateMismatch) || errors.Is(err, rpc.ErrForgotten) || errors.Is(err, errOverwritePartial)
}

// awaitOperator waits for Retry. It also returns if another gateway takes the group, so that the
// next attempt to open a session fences the group.
func (s *Shipper) awaitOperator(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.retry:
			return
		case <-time.After(cmp.Or(s.opt.CheckEvery, checkEveryDefault)):
		}

		if errors.Is(s.opt.Provider.CheckSession(ctx, s.opt.Group.ID(), s.term, ident.Point{}), rpc.ErrStaleTerm) {
			return
		}
	}
}

// runUntilEnded starts work and returns a function that stops it and waits for it.
func runUntilEnded(ctx context.Context, work func(context.Context)) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		work(ctx)
	}()

	return func() {
		cancel()
		<-ended
	}
}

// session opens one session under the context opening, and ships epochs under ctx until an error
// occurs, which it returns.
func (s *Shipper) session(opening, ctx context.Context) error {
	term, err := s.open(opening)
	if err != nil {
		return err
	}
	defer func() {
		s.dropAhead()
		s.current.abandon()
	}()
	defer runUntilEnded(ctx, func(ctx context.Context) { s.converter.run(ctx, term) })()

	s.setState(Following, nil)
	if s.current == nil && !s.returned { // no epoch is pending that could be refused again
		s.setRefused(nil)
	}

	for {
		// An epoch that an earlier session has left unfinished comes first.
		if s.current == nil {
			s.stages.Enter(stages.Idle)
			e, err := s.next(ctx, term)
			if err != nil {
				return err
			}
			s.begin(e)
		}

		// If the next session is going to rebase the group, there is no need to wait for a round.
		err := s.shipCurrent(ctx, term)
		if errors.Is(err, errNeedsRound) && !s.rebasesNext() {
			err = s.awaitRound(ctx, term, err)
		}
		if err != nil {
			return err
		}
		s.turn.noteReached()
	}
}

// shipCurrent commits the current epoch. It reuses a commit that an earlier attempt has prepared.
func (s *Shipper) shipCurrent(ctx context.Context, term uint64) error {
	if err := s.awaitQuorum(ctx, term); err != nil {
		return err
	}
	if s.current.commit == nil {
		if err := s.prepare(ctx, term); err != nil {
			return err
		}
	}
	return s.commit(ctx, term)
}

// rebasesNext reports whether the next session replaces the pending overwrite with a rebase.
func (s *Shipper) rebasesNext() bool { return s.overwriting != nil && s.mustRebase() }

// next waits for the next epoch. Meanwhile it checks the session periodically, so that an idle
// gateway notices a takeover before hosts write, and sends data again after a rollback of the
// cluster or when the nodes are stuck.
func (s *Shipper) next(ctx context.Context, term uint64) (*intercept.Epoch, error) {
	for {
		// A resync commit needs an epoch, even if no host writes.
		if s.overwriting == nil && s.resync.due() != nil {
			if err := s.opt.Group.SealEmpty(ctx); err != nil {
				return nil, fmt.Errorf("sealing an epoch for a resync: %w", err)
			}
		}

		wait, cancel := context.WithTimeout(ctx, cmp.Or(s.opt.CheckEvery, s.opt.Pool.nextCheck()))
		e, err := s.opt.Group.Next(wait)
		cancel()

		if err == nil {
			return e, nil
		}
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return nil, fmt.Errorf("next epoch: %w", err)
		}

		// No epoch has come in time. The check includes the head, except during an overwrite, when
		// the cluster is known to have a different one.
		var head ident.Point
		if s.overwriting == nil {
			head = s.opt.Group.Ledger().Committed
		}
		if err := s.opt.Provider.CheckSession(ctx, s.opt.Group.ID(), term, head); err != nil {
			return nil, fmt.Errorf("checking the session: %w", err)
		}
		s.turn.noteReached()
	}
}
