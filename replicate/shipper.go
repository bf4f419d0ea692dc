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
	Cluster     ident.ClusterID                   // known from an earlier session; zero: first contact
	OnCluster   func(ident.ClusterID) error       // persists the cluster ID of the first session; may be nil
	Term        uint64                            // last session term of an earlier process; 0: unknown
	OnTerm      func(uint64) error                // persists a session's term; may be nil
	OnWentBack  func(head, committed ident.Point) // called when the cluster was rolled back to an earlier state; may be nil
	OnResync    func(Resync)                      // called when a resync commit is committed; may be nil
	Act         Act                               // the operator's decision, applied to the next session
	Holder      ident.UUID                        // the Act takes the group only from this gateway; zero: from any owner
	OnAct       func() error                      // persists that the Act has been carried out; may be nil
	Content     Content                           // reads the provider's points; needed for Overwrite and when the gateway's copy is damaged
	CheckEvery  time.Duration                     // how often an idle session is checked; 0: every 5 s, up to 9 s where a Pool has many groups
	SendAll     bool                              // disables deduplication against blocks that the provider stores
	Carried     func() int64                      // returns the total bytes delivered to the provider; nil: unknown
	Pool        *Pool                             // resources shared by the gateway's groups; nil: a private Pool
	Weight      int                               // the group's weight in the Pool; 0: 100
	Limited     func() bool                       // reports whether the group's own bandwidth limit, not the link, is the bottleneck; nil: never
	Codec       codec.Options
	Logger      *slog.Logger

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
	opt      Options
	share    *share
	packager *packager
	settings *liveSettings
	stages   *stages.Meter
	dedup    dedupPolicy
	pacer    *pacer
	resync   resyncPolicy
	indexer  *indexer
	retry    chan struct{} // signalled by Retry to leave the Blocked state
	requeue  requeueRequest
	began    time.Time

	important func([]intercept.EpochVolume) bool // a benchmark replaces it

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
		shown  *Status // copies of the maps in status, shared by all readers until the next commit; nil: not made yet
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
		opt.Codec.WarmBytes = -1 // the indexer fills the index in the background, so packaging never waits for that
	}

	s := &Shipper{
		opt:       opt,
		pacer:     newPacer(time.Now, Workers(), &opt.Pool.load),
		important: important,
		settings:  &liveSettings{},
		stages:    stages.NewMeter(time.Now),
		act:       opt.Act,
		term:      opt.Term,
		retry:     make(chan struct{}, 1),
		began:     time.Now(),
		resuming:  true,
	}

	s.share = newShare(opt, s.stages)
	if !opt.SendAll {
		s.dedup.lender, _ = opt.Provider.(Deduplicator)
	}

	s.resync.group = opt.Group.ID()
	s.resync.provider, _ = opt.Provider.(Resyncer)
	s.opt.Codec.Crew = s.share

	s.packager = &packager{
		encoder:   codec.NewEncoder(s.opt.Codec),
		maps:      make(map[ident.VolumeID]*classify.Map),
		ages:      make(map[ident.VolumeID]int),
		calibrate: s.calibrate,
		learn:     s.publishMap,
		settings:  s.settings,
		tracer:    tracer{options: s.opt.Codec, interval: opt.Group.EpochInterval()},
	}

	s.indexer = newIndexer(opt.Group, s.packager.encoder, opt.Pool.indexes.claim(), opt.Logger)
	s.SetWeight(opt.Weight)

	s.mu.status = Status{
		State:     Connecting,
		Cluster:   opt.Cluster,
		Head:      opt.Group.Ledger().Committed,
		Volumes:   make(map[ident.VolumeID]codec.ClassCounts),
		Encodings: make(map[ident.VolumeID]codec.EncodingCounts),
		Scrambled: make(map[ident.VolumeID]uint64),
	}

	return s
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
		c := &changes[i]
		if len(c.Extents) == 0 || c.Whole {
			continue
		}
		if k := slices.IndexFunc(volumes, func(v *intercept.Volume) bool { return v.ID() == c.Volume }); k >= 0 {
			tagger := volumes[k].Tagger()
			tagger.SetModel(cmp.Or(s.opt.Codec.Model, engine.Shipped()), *cmp.Or(c.Sensitivity, &s.opt.Codec.Sensitivity))
			tagger.Learn(encoder.Outcomes(c))
		}
	}
}

// Status returns the current state of the Shipper. Callers share the maps in the result and must
// not modify them. It is safe for concurrent use.
func (s *Shipper) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()

	st := s.mu.status
	if s.mu.shown == nil {
		s.mu.shown = &Status{
			Volumes:   maps.Clone(st.Volumes),
			Encodings: maps.Clone(st.Encodings),
			Scrambled: maps.Clone(st.Scrambled),
		}
	}

	st.Volumes, st.Encodings, st.Scrambled = s.mu.shown.Volumes, s.mu.shown.Encodings, s.mu.shown.Scrambled
	return st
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
	s.mu.status.State, s.mu.status.Reason = state, ""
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
	defer s.startIndexer(ctx)()
	defer s.drop()

	delay := reconnectDelayMin
	for {
		began := time.Now()
		err := s.sessions(ctx)
		if s.opt.ConfirmFence != nil {
			err = s.opt.ConfirmFence(ctx, s.opt.GatewayName, err)
		}

		s.stages.Apportion(stages.Connecting)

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

		s.resuming = true
		if errors.Is(err, intercept.ErrGivenUp) && s.current != nil {
			s.abandon()
		}

		tooLarge := errors.Is(err, rpc.ErrFull) && s.overwriting == nil
		if (tooLarge || damaged(err)) && s.current != nil && !s.current.sent {
			s.returned = true
			s.drop() // hosts may discard or overwrite data, so merged with later writes the epoch may fit or avoid the damage
		}

		s.refused(err)
		s.noteDamage(err)
		s.setState(Connecting, err)
		s.opt.Logger.Warn("session ended; trying again", "group", s.opt.GroupName, "err", err)

		if time.Since(began) > reconnectDelayMax {
			delay = reconnectDelayMin
		}

		_ = backoff.Sleep(ctx, delay) // the loop checks ctx
		delay = backoff.Policy{First: reconnectDelayMin, Max: reconnectDelayMax}.Next(delay)
	}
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

// startIndexer starts the indexer and returns a function that stops it and waits for it.
func (s *Shipper) startIndexer(ctx context.Context) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.indexer.run(ctx)
	}()
	return func() { cancel(); <-ended }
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

	s.setState(Following, nil)
	if s.current == nil && !s.returned { // no epoch is pending that could be refused again
		s.setRefused(nil)
	}

	for {
		if s.current == nil {
			s.stages.Enter(stages.Idle)
			e, err := s.next(ctx, term)
			if err != nil {
				return err
			}
			s.begin(e)
		}

		if s.current.commit == nil {
			err = s.prepare(ctx, term)
		}
		if err == nil {
			err = s.commit(ctx, term)
		}
		if errors.Is(err, errNeedsRound) && (s.overwriting == nil || !s.mustRebase()) { // otherwise the next session rebases the group
			err = s.awaitRound(ctx, term, err)
		}
		if err != nil {
			return err
		}
	}
}

// next waits for the next epoch. Meanwhile it checks the session periodically, so that an idle
// gateway notices a takeover before hosts write, and sends data again after a rollback of the
// cluster or when the nodes are stuck.
func (s *Shipper) next(ctx context.Context, term uint64) (*intercept.Epoch, error) {
	for {
		if s.overwriting == nil && s.resync.due() != nil { // a resync commit needs an epoch, even if no host writes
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

		var head ident.Point
		if s.overwriting == nil { // during an overwrite the cluster is known to have a different head
			head = s.opt.Group.Ledger().Committed
		}
		if err := s.opt.Provider.CheckSession(ctx, s.opt.Group.ID(), term, head); err != nil {
			return nil, fmt.Errorf("checking the session: %w", err)
		}
	}
}
