package workflow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// Observer reads the state of a daemon.
type Observer interface {
	Status(ctx context.Context) (api.Status, error)
	Events(ctx context.Context, event func(api.Event), state func(api.Status)) error
}

// Decider is a gateway that takes decisions about its groups.
type Decider interface {
	Observer
	CreateGroup(ctx context.Context, in api.GroupCreate) (api.Group, error)
	DeleteGroup(ctx context.Context, group string) error
	DecideGroup(ctx context.Context, group string, in api.GroupAct) (api.GroupDecision, error)
}

// Decision is a restore, takeover or overwrite that a gateway has accepted.
type Decision struct {
	gateway  Decider
	created  bool      // Decide has created the group for this decision
	was      api.Group // before the decision
	before   incarnation
	accepted api.GroupDecision
}

// Decide sends a decision about the named group. st must be the gateway's status from just before
// the call. For a restore from another group, Decide creates the group if it does not exist, and
// deletes it again if the restore is refused.
func Decide(ctx context.Context, d Decider, st api.Status, name string, in api.GroupAct) (*Decision, error) {
	g, err := st.Group(name)
	created := errors.Is(err, api.ErrNotFound) && in.From != ""
	if created {
		g, err = d.CreateGroup(ctx, api.GroupCreate{Name: name})
	}
	if err != nil {
		return nil, err
	}

	accepted, err := d.DecideGroup(ctx, name, in)
	if err != nil {
		// After an interruption without an answer, the gateway may have accepted the decision.
		if created && (ctx.Err() == nil || errors.As(err, new(*api.Problem))) {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
			defer cancel()
			_ = d.DeleteGroup(ctx, name) // at worst, an empty group remains
		}
		return nil, err
	}

	return &Decision{gateway: d, created: created, was: g, before: incarnationOf(g), accepted: accepted}, nil
}

// Wait returns the group once the gateway has reopened it and it replicates, or an error that says
// why it does not. It calls report for each new stage and for each progress update.
func (d *Decision) Wait(ctx context.Context, report func(Stage)) (api.Group, error) {
	g, err := awaitDecision(ctx, d.gateway, d.before, d.accepted, report)
	if (err == nil || errors.Is(err, api.ErrConflict)) && d.leftUnchanged(g) {
		err = restoreError(ctx, d.gateway, g.Name, g.Opened)
	} else if errors.Is(err, api.ErrConflict) && d.restored(g) {
		err = fmt.Errorf("the restore is done, but the group cannot be used: %w", err)
	}
	if d.created && errors.Is(err, api.ErrConflict) && g.ID != d.accepted.Group && len(g.Volumes) == 0 {
		_ = d.gateway.DeleteGroup(ctx, d.before.group) // at worst, an empty group remains
	}
	return g, err
}

// leftUnchanged reports whether a group was to be restored from its own newest point, and is still
// as it was. Its UUID stays the same in any case, so only a new branch shows that the restore has
// happened. A group that had failed may have had nothing to set aside.
func (d *Decision) leftUnchanged(g api.Group) bool {
	return d.accepted.Act == api.ActRestore && g.ID == d.accepted.Group && g.ID == d.was.ID &&
		d.was.Health.State != api.HealthFailed && len(g.Branches) <= len(d.was.Branches)
}

// restored reports whether a restore has replaced the group. Another gateway or a failover may have
// taken it since.
func (d *Decision) restored(g api.Group) bool {
	return d.accepted.Act == api.ActRestore && g.ID == d.accepted.Group && (g.ID != d.was.ID || len(g.Branches) > len(d.was.Branches))
}

// RestoreTarget returns the default local group for a restore from GATEWAY/NAME, which is NAME. It
// returns "" if a local group of that name holds the volumes of other machines, because the restore
// would replace them.
func RestoreTarget(st api.Status, from string) string {
	_, name, _ := strings.Cut(from, "/")
	if g, err := st.Group(name); err == nil && len(g.Volumes) > 0 && from != st.Node+"/"+name && (g.Elsewhere == nil || g.Elsewhere.From != from) {
		return ""
	}
	return name
}

// incarnation identifies the period for which a group is open. A restart or a decision begins a new
// one.
type incarnation struct {
	group string // the name, because a restore changes the UUID
	at    time.Time
}

// incarnationOf returns the current incarnation of g.
func incarnationOf(g api.Group) incarnation { return incarnation{g.Name, g.Opened} }

// isCurrent reports whether st still shows this incarnation.
func (o incarnation) isCurrent(st api.Status) bool {
	g, err := st.Group(o.group)
	return err == nil && g.Opened.Equal(o.at)
}

const decisionPoll = 200 * time.Millisecond

// Stage is a progress report of a workflow. It has a text, a measure of progress, or both.
type Stage struct {
	Text     string // a sentence for the operator
	Progress *api.Progress
}

// awaitDecision polls until the group has been reopened and replicates, or has failed to. It calls
// report for each new stage and for each progress update.
func awaitDecision(ctx context.Context, d Observer, before incarnation, decision api.GroupDecision, report func(Stage)) (api.Group, error) {
	tick := time.NewTicker(decisionPoll)
	defer tick.Stop()

	last := ""
	for {
		g, now, err := pollDecision(ctx, d, before, decision)
		if err != nil || now.Text == "" {
			return g, err
		}

		if now.Text != last || now.Progress != nil {
			report(now)
			last = now.Text
		}

		select {
		case <-ctx.Done():
			advice := api.Step("the gateway continues; to follow it", "weir group show "+shell.Word(before.group))
			if decision.Act == api.ActRestore {
				advice = api.Steps(advice, api.Step("to cancel it", "weir group restore "+shell.Word(before.group)+" --cancel"))
			}
			return g, api.Advise(fmt.Errorf("%w: %w: %s", api.ErrTimeout, ctx.Err(), now.Text), "%s", advice)
		case <-tick.C:
		}
	}
}

// restoreError returns the reason for a failed restore. It looks for the failure event of the
// incarnation that began at started.
func restoreError(ctx context.Context, d Observer, group string, started time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	why := api.WithAdvice(fmt.Errorf("%w: group %s was not restored", api.ErrConflict, group), api.Step("for the reason, run", "weir events"))
	_ = d.Events(ctx, func(e api.Event) { // returns when ctx ends
		if e.Kind == "group.restore_failed" && cmp.Or(e.Group, group) == group && !e.Time.Before(started) {
			why = fmt.Errorf("%w: %s", api.ErrConflict, e.Text)
			cancel()
		}
	}, nil)
	return why
}

// pollDecision checks the group once. The stage has no text when the decision is complete.
func pollDecision(ctx context.Context, d Observer, before incarnation, decision api.GroupDecision) (g api.Group, now Stage, err error) {
	st, err := d.Status(ctx)
	switch {
	case errors.Is(err, api.ErrUnavailable):
		return g, Stage{Text: "the gateway is restarting"}, nil
	case err != nil:
		return g, now, err
	case before.isCurrent(st):
		return g, Stage{Text: "closing the connections of the group's hosts"}, nil
	case st.Health.State == api.HealthStarting || len(st.Groups) == 0:
		return g, Stage{cmp.Or(st.Health.Reason, "the gateway starts"), st.Health.Progress}, nil
	}

	switch g, err = st.Group(before.group); {
	case err != nil:
		return g, now, err
	case g.Health.State == api.HealthStarting:
		return g, Stage{cmp.Or(g.Health.Reason, "the group is being opened"), g.Health.Progress}, nil
	case decision.Act == api.ActRestore && g.ID != decision.Group && g.Replication != "stopped": // the group that was to be replaced is open again
		return g, now, restoreError(ctx, d, g.Name, g.Opened)
	case g.Replication == "fenced" || g.Replication == "blocked" || g.Replication == "stopped":
		return g, now, api.Advise(fmt.Errorf("%w: group %s: %s", api.ErrConflict, g.Name, g.Error), "%s", cmp.Or(g.Health.Action, st.Health.Action))
	case g.Deciding != "" && g.Error != "":
		return g, Stage{Text: "waiting, because the last attempt failed: " + g.Error}, nil
	case g.Deciding != "":
		return g, Stage{"synchronizing the group with the provider", g.DecidingProgress}, nil
	}

	return g, now, nil
}
