package group

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/blocksample"
	"github.com/weirstor/weir/target/shell"
)

// Protector receives the rounds of a group that is the copy of a running machine. While a caller
// has a hold, no round begins, so the volumes keep showing the last sealed round.
type Protector interface {
	// HoldNewRound requests a round, and returns with a hold once it is sealed.
	HoldNewRound(ctx context.Context) (release func(), err error)
	// HoldSealed is like HoldNewRound, but requests a round only if the volumes hold part of one.
	HoldSealed(ctx context.Context) (release func(), err error)
	// Verify compares volumes in full with the machine, and repairs them. It returns nil if there
	// is no protector to ask, because protection has ended or the rounds come from a tool that
	// takes no orders.
	Verify(ctx context.Context, volumes []*intercept.Volume, report func(api.Progress)) *api.VerifyMachine
	// Suspect returns the recovery points that may differ from the machine. The caller must not
	// modify the result.
	Suspect() []api.SuspectPoints
	// PrepareCutover compares and repairs all volumes while the machine runs. Its errors are those
	// of CatchUp. If its round fails, the round of Quiesce compares them.
	PrepareCutover(ctx context.Context, report func(api.Progress)) error
	// CatchUp requests a round before a cutover, so that little is left for the last one. It
	// returns nil if that round fails or cannot be sealed, because the round of a stopped machine
	// may still succeed, but fails if no protector is there to run one.
	CatchUp(ctx context.Context) error
	// Quiesce has the source stopped, and returns with a hold once its last round is sealed. resume
	// undoes both, also after an error.
	Quiesce(ctx context.Context) (resume func(), err error)
	// CheckStopped has a server's agent confirm that the server has not written since Quiesce. For
	// other machines it does nothing.
	CheckStopped(ctx context.Context) error
	// InFirstCopy reports whether the provider has no sealed round yet.
	InFirstCopy() bool
	// FirstCopyLeft estimates the bytes of the first copy that have not reached the provider. It errs
	// towards too many, so that a large copy does not overtake the others.
	FirstCopyLeft() int64
	// FirstCopySample returns a sample of the first copy's data that this process has received.
	FirstCopySample() *blocksample.Sample
	// PointAge returns the age of the newest committed round, or 0 if there is none or the copy was
	// promoted.
	PointAge(now time.Time) time.Duration
	// ExplainLag replaces the explanation of a lag that replication does not cause.
	ExplainLag(*api.Lag)
}

// SetProtector makes the group the copy of a machine until it is closed.
func (g *Group) SetProtector(p Protector) { g.protector.Store(&p) }

// Protector returns nil unless the group is the copy of a machine.
func (g *Group) Protector() Protector {
	if p := g.protector.Load(); p != nil {
		return *p
	}
	return nil
}

// inFirstCopy reports whether the group is the copy of a machine and has no recovery point yet.
func (g *Group) inFirstCopy() bool {
	p := g.Protector()
	return p != nil && p.InFirstCopy()
}

func (g *Group) checkFirstCopy() error {
	if !g.inFirstCopy() {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: machine %s has no recovery point, because its first copy is not complete", api.ErrConflict, g.Name), "%s",
		api.Step("to see its progress", "weir protect show "+shell.Word(g.Name)))
}

// CheckOrdinary returns an error if the group is the copy of a machine. what completes "it cannot".
func (g *Group) CheckOrdinary(what string) error {
	if g.Protector() == nil {
		return nil
	}
	return fmt.Errorf("%w: group %s is the copy of a protected machine, so it cannot %s", api.ErrConflict, g.Name, what)
}

// HoldSealed keeps the volumes of a machine's copy at a sealed round until release is called. For
// any other group it does nothing.
func (g *Group) HoldSealed(ctx context.Context) (release func(), err error) {
	p := g.Protector()
	if p == nil {
		return func() {}, nil
	}
	if release, err = p.HoldSealed(ctx); err != nil {
		return nil, fmt.Errorf("the volumes of group %s hold part of a round that is not sealed: %w", g.Name, err)
	}
	return release, nil
}

// sealNamed seals a named point that contains every write before the call. For the copy of a
// machine, that takes a new round.
func (g *Group) sealNamed(ctx context.Context, name string) (ident.Seq, error) {
	if op, adopting := g.Gate.InProgress(gate.Adoption); adopting && g.Protector() == nil { // the volumes still show the previous host's last round
		return 0, op.Refusal(g.Name)
	}

	if p := g.Protector(); p != nil {
		waiting, cancel := g.WithRoundLimit(ctx)
		defer cancel()
		release, err := p.HoldNewRound(waiting)
		if err != nil {
			return 0, err
		}
		defer release()
	}

	return g.Path.Seal(ctx, name)
}

// SetRoundInterval records the interval between the rounds of a machine's copy, or 0 for any other
// group.
func (g *Home) SetRoundInterval(every time.Duration) { g.roundInterval.Store(int64(every)) }

// roundObjective returns the RPO of a machine's copy for which none is set: three intervals, if
// that exceeds the default lag limit.
func (g *Home) roundObjective() time.Duration {
	if rpo := 3 * time.Duration(g.roundInterval.Load()); rpo > api.DefaultLagLimit {
		return rpo
	}
	return 0
}

// LagLimit returns the lag above which the group is behind.
func (g *Group) LagLimit() time.Duration { return lagLimit(g.Proc, g.Home.Objective()) }
