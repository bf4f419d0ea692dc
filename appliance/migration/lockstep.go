package migration

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/appliance/migration/migrate"
)

var errOtherGroup = errors.New("the cutover of another group of the plan has failed")

// lockstep coordinates the concurrent cutovers of a plan's groups. No source stops before all
// groups are drained, the sources stop in the reverse order of the plan's steps, and no group is
// fenced before all are verified. It is safe for concurrent use.
type lockstep struct {
	mu      sync.Mutex
	members []*member
	changed *sync.Cond
	aborted bool // a member has failed before all were verified, so all must roll back
	cancel  context.CancelCauseFunc
	pass    func() error // passes the point of no return
}

// stage is how far a member has come.
type stage int

const (
	stageDrained stage = iota + 1
	stageQuiesced
	stageVerified
)

// member is the cutover of one group.
type member struct {
	migrate.System
	all     *lockstep
	step    int
	reached stage
}

// newLockstep returns a lockstep with a member for each of the plan's steps that is given, and the
// context for their cutovers. The caller sets each member's System.
//
// The context ends if ctx does or a member fails, but only until all
// are verified: from then on, every group must be fenced. The caller calls release at the end.
func newLockstep(ctx context.Context, steps []int) (_ *lockstep, _ context.Context, release func()) {
	run, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	l := &lockstep{cancel: cancel, pass: func() error { return noreturn.Pass(ctx) }}
	l.changed = sync.NewCond(&l.mu)
	for _, step := range steps {
		l.members = append(l.members, &member{all: l, step: step})
	}
	stop := context.AfterFunc(ctx, func() { l.abort(context.Cause(ctx)) })
	return l, run, func() {
		stop()
		cancel(nil)
	}
}

// abort rolls all cutovers back, unless all are verified.
func (l *lockstep) abort(cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.verifiedLocked() {
		l.abortLocked(cause)
	}
}

func (l *lockstep) verifiedLocked() bool {
	return !slices.ContainsFunc(l.members, func(m *member) bool { return m.reached < stageVerified })
}

func (l *lockstep) abortLocked(cause error) {
	l.aborted = true
	l.cancel(cause)
	l.changed.Broadcast()
}

// arrive records that m has reached a stage, and waits until no member is behind. Its result is the
// same for all members at stageVerified, because the last one to arrive there decides for all, and
// abort does nothing afterwards.
func (m *member) arrive(reached stage, behind func(*member) bool) error {
	l := m.all
	l.mu.Lock()
	defer l.mu.Unlock()

	m.reached = reached
	if !l.aborted && l.verifiedLocked() {
		if err := l.pass(); err != nil {
			l.abortLocked(err)
		}
	}

	l.changed.Broadcast()
	for !l.aborted && slices.ContainsFunc(l.members, behind) {
		l.changed.Wait()
	}

	if l.aborted {
		return errOtherGroup
	}
	return nil
}

// Drain returns when the group's turn to stop has come.
func (m *member) Drain(ctx context.Context, disks []migrate.Disk) error {
	if err := m.System.Drain(ctx, disks); err != nil {
		return err
	}
	return m.arrive(stageDrained, func(o *member) bool { return o.reached < stageDrained || o.step > m.step && o.reached < stageQuiesced })
}

func (m *member) Quiesce(ctx context.Context) error {
	if err := m.System.Quiesce(ctx); err != nil {
		return err
	}
	return m.arrive(stageQuiesced, func(*member) bool { return false })
}

// Verify returns when all groups are verified.
func (m *member) Verify(ctx context.Context, disks []migrate.Disk, point string) error {
	if err := m.System.Verify(ctx, disks, point); err != nil {
		return err
	}
	return m.arrive(stageVerified, func(o *member) bool { return o.reached < stageVerified })
}
