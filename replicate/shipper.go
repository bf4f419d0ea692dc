package replicate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/stages"
	"github.com/weirstor/weir/target/backoff"
)

// Options say what a Shipper ships, where to and as whom.
type Options struct {
	Group       *intercept.Group
	GroupName   string
	Provider    Provider
	Gateway     ident.UUID // of the gateway's data folder
	GatewayName string
	Cluster     ident.ClusterID                   // known from an earlier session; zero: first contact
	OnCluster   func(ident.ClusterID) error       // makes the cluster of the first session durable; nil: not kept
	Term        uint64                            // of the last session of an earlier process; 0: not known
	OnTerm      func(uint64) error                // makes a session's term durable; nil: not kept
	OnWentBack  func(head, committed ident.Point) // hears that the cluster was put back to an earlier state; nil: nobody does
	Act         Act                               // the operator's explicit act, for the next session
	Holder      ident.UUID                        // the Act takes the group from this gateway only; zero: from whichever owns it
	OnAct       func() error                      // makes durable that the act is done; nil: not kept
	Content     Content                           // of the provider's points; needed by Overwrite, and where the gateway's copy is damaged
	CheckEvery  time.Duration                     // how often an idle session is checked; 0: every 5 s, up to 9 s where a Pool has many groups
	SendAll     bool                              // borrow nothing that the provider stores already
	Carried     func() int64                      // bytes that have arrived at the provider in all; nil: not known
	Pool        *Pool                             // what the groups of the gateway share; nil: one of its own
	Weight      int                               // of the group in the Pool; 0: 100
	Limited     func() bool                       // whether a limit of the group's own, not the link, bounds what it sends now; nil: never
	Codec       codec.Options
	Logger      *slog.Logger
}

// Shipper makes the sealed epochs of one group into points at the provider, in order, each exactly once. What it does
// not know after a failure it asks: a session's reply names the head, and the write path's ledger names the one
// interval whose commit may have been sent.
type Shipper struct {
	opt       Options
	share     *share
	packager  *packager
	steering  *steering
	stages    *stages.Meter
	borrowing borrowing
	pacer     pacer
	learner   *learner
	retry     chan struct{} // an operator has acted: try again from Blocked
	began     time.Time

	// current is the epoch being shipped; it outlives a broken session. Owned by Run, as are act and over.
	// Invariant: while it is not nil, Run has learner.using.
	current  *shipment
	ahead    *shipment // the one after it, within a session; nil: none
	act      Act
	term     uint64    // of the last session
	format   uint32    // highest that the provider of the session decodes
	over     *replaced // what the current epoch replaces instead of continuing it; nil: nothing
	again    bool      // the provider may have packs of the epoch that is shipped next, from an earlier session
	returned bool      // an epoch was refused and given back, and no point is committed since

	mu struct {
		sync.Mutex
		status Status
		shown  *Status // has copies of the maps of status, for all readers until the next commit; nil: none were made
	}
}

// How a Shipper waits and what it keeps in flight.
const (
	reconnectDelayMin = 100 * time.Millisecond
	reconnectDelayMax = 5 * time.Second
	checkEveryDefault = 5 * time.Second
	putsInFlight      = 4         // packs of at most 8 MiB each
	inlineBytesMax    = 256 << 10 // an epoch's only pack, up to here, travels with the commit
)

// NewShipper returns a Shipper; Run does the work.
func NewShipper(opt Options) *Shipper {
	if opt.Pool == nil {
		opt.Pool = NewPool(PoolOptions{})
	}
	if opt.Codec.WarmBytes == 0 {
		opt.Codec.WarmBytes = -1 // the learner sees to it, and packaging never waits for it
	}
	s := &Shipper{opt: opt, pacer: pacer{least: burstMin},
		steering: &steering{}, stages: stages.NewMeter(time.Now), act: opt.Act, term: opt.Term, retry: make(chan struct{}, 1), began: time.Now(), again: true}
	s.share = newShare(opt, s.stages)
	if !opt.SendAll {
		s.borrowing.lender, _ = opt.Provider.(Lender)
	}
	s.opt.Codec.Crew = s.share
	s.packager = &packager{
		encoder: codec.NewEncoder(s.opt.Codec),
		maps:    make(map[ident.VolumeID]*classify.Map),
		ages:    make(map[ident.VolumeID]int),
		learn:   s.teach,
		steer:   s.steering,
	}
	s.learner = newLearner(opt.Group, s.packager.encoder, opt.Pool.indexes.claim(), opt.Logger)
	s.SetWeight(opt.Weight)
	s.mu.status = Status{State: Connecting, Cluster: opt.Cluster, Head: opt.Group.Ledger().Committed,
		Volumes: make(map[ident.VolumeID]codec.ClassCounts), Encodings: make(map[ident.VolumeID]codec.EncodingCounts), Scrambled: make(map[ident.VolumeID]uint64)}
	return s
}

// teach tells the write path what is on a volume.
func (s *Shipper) teach(id ident.VolumeID, m *classify.Map) {
	for _, v := range s.opt.Group.Volumes() {
		if v.ID() == id {
			v.Tagger().Learn(m)
		}
	}
}

// Status returns what the shipper is doing now. Callers share its maps, and must not change them. Safe for concurrent use.
func (s *Shipper) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.mu.status
	if s.mu.shown == nil {
		s.mu.shown = &Status{Volumes: maps.Clone(st.Volumes), Encodings: maps.Clone(st.Encodings), Scrambled: maps.Clone(st.Scrambled)}
	}
	st.Volumes, st.Encodings, st.Scrambled = s.mu.shown.Volumes, s.mu.shown.Encodings, s.mu.shown.Scrambled
	return st
}

// Stages returns where the time of replication went. Safe for concurrent use.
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

// Run ships until ctx ends, and then returns nil; or until the group is fenced or fails, and then returns why. Epochs
// not committed then stay sealed in the write log. A group that somebody else has written to is fenced too: what would be written to it here
// could never be committed. Where the cluster went back to an earlier state, nobody has, and hosts go on. An operator's Act, given to a new Shipper on the group opened anew, goes on.
func (s *Shipper) Run(ctx context.Context) error {
	s.opt.Pool.running.Add(1)
	defer s.opt.Pool.running.Add(-1)
	defer s.learn(ctx)()
	defer s.drop()
	delay := reconnectDelayMin
	for {
		began := time.Now()
		err := s.session(ctx)
		s.stages.Divide(stages.Connecting)
		switch {
		case ctx.Err() != nil:
			s.setState(Stopped, nil)
			return nil
		case errors.Is(err, rpc.ErrStaleTerm):
			s.opt.Group.Fence(err)
			s.setState(Fenced, err)
			s.opt.Logger.Error("fenced: writes are refused from now on", "group", s.opt.GroupName, "reason", err)
			return err
		case s.opt.Group.Err() != nil:
			s.setState(Stopped, err)
			return fmt.Errorf("group %s: %w", s.opt.GroupName, s.opt.Group.Err())
		case otherHistory(err):
			s.opt.Group.Fence(err)
			s.setState(Blocked, err)
			s.opt.Logger.Error("the group is read-only until an operator decides", "group", s.opt.GroupName, "reason", err)
			return err
		case needsOperator(err):
			s.setState(Blocked, err)
			s.opt.Logger.Error("replication waits for an operator", "group", s.opt.GroupName, "reason", err)
			select {
			case <-ctx.Done():
			case <-s.retry:
			}
			continue
		}
		s.again = true
		if (errors.Is(err, rpc.ErrFull) || damaged(err)) && s.current != nil && !s.current.sent && s.over == nil {
			s.returned = true
			s.drop() // merged with what comes next it may need no room, nor what is damaged: hosts discard and overwrite
		}
		s.refused(err)
		s.noteDamage(err)
		s.setState(Connecting, err)
		s.opt.Logger.Warn("session ended; trying again", "group", s.opt.GroupName, "reason", err)
		if time.Since(began) > reconnectDelayMax {
			delay = reconnectDelayMin
		}
		_ = backoff.Sleep(ctx, delay) // the loop looks at ctx
		delay = backoff.Policy{First: reconnectDelayMin, Max: reconnectDelayMax}.Next(delay)
	}
}

// refused takes note of why the provider takes in no points, if that has ended a session: rpc.ErrFull, rpc.ErrQuota or rpc.ErrNoQuorum. It
// is so until a point is committed: the next session begins, and what is offered in it is refused again.
func (s *Shipper) refused(err error) {
	for _, e := range []error{rpc.ErrFull, rpc.ErrQuota, rpc.ErrNoQuorum} {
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

// noteDamage takes note of damage that has ended a session. That too is so until a point is committed.
func (s *Shipper) noteDamage(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if damaged(err) {
		s.mu.status.Damage = err
	}
}

// otherHistory reports whether the group's history and the cluster's are known to have parted.
func otherHistory(err error) bool {
	for _, e := range []error{rpc.ErrOwned, rpc.ErrForeign, rpc.ErrHistory, rpc.ErrFork, rpc.ErrOtherGroup} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// needsOperator reports whether trying again can not help by itself, although nobody else is known to have written.
func needsOperator(err error) bool {
	return errors.Is(err, ErrStateMismatch) || errors.Is(err, rpc.ErrForgotten)
}

// learn starts the learner, and returns what ends it and waits for that.
func (s *Shipper) learn(ctx context.Context) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.learner.run(ctx)
	}()
	return func() { cancel(); <-ended }
}

// session opens one session and ships until something breaks; it returns what broke.
func (s *Shipper) session(ctx context.Context) error {
	term, err := s.open(ctx)
	if err != nil {
		return err
	}
	defer func() {
		s.dropAhead()
		s.current.abandon()
	}()
	s.setState(Following, nil)
	if s.current == nil && !s.returned { // nothing is offered that could be refused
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
			if err := s.prepare(ctx, term); err != nil {
				return err
			}
		}
		if err := s.commit(ctx, term); err != nil {
			return err
		}
	}
}

// next waits for an epoch. While there is none, the session is checked now and then, so that a gateway from which the
// group was taken learns of it before it is written to, and a cluster that has lost points gets them again.
func (s *Shipper) next(ctx context.Context, term uint64) (*intercept.Epoch, error) {
	for {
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
		if s.over == nil { // otherwise the cluster is known to have another
			head = s.opt.Group.Ledger().Committed
		}
		if err := s.opt.Provider.CheckSession(ctx, s.opt.Group.ID(), term, head); err != nil {
			return nil, fmt.Errorf("checking the session: %w", err)
		}
	}
}
