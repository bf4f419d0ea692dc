package workflow

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// Returner is the gateway that a group returns to.
type Returner interface {
	Observer
	StartFailback(ctx context.Context, group string, in api.FailbackStart) (api.Failback, error)
	Failback(ctx context.Context, group string) (api.Failback, error)
	StopFailback(ctx context.Context, group string) error
}

// Source is the gateway that serves a group now and hands it over.
type Source interface {
	MigrationReader
	Status(ctx context.Context) (api.Status, error)
	StartMigration(ctx context.Context, group string, in api.MigrationStart) (api.Migration, error)
	AbortMigration(ctx context.Context, group string) (api.Migration, error)
	Cutover(ctx context.Context, group string, report func(api.Progress)) (api.Migration, error)
}

// FailbackOptions say how a group returns.
type FailbackOptions struct {
	// Source, if not nil, is asked to hand the group over as soon as the gateway has caught up.
	// Otherwise an operator must do that.
	Source Source
	// Lost means that the gateway serving the group is gone, so the group returns at its newest
	// recovery point.
	Lost bool
}

// FailbackResult is the outcome of a failback.
type FailbackResult struct {
	Failback *api.Failback `json:"failback,omitempty"` // the last state that was seen
	Group    *api.Group    `json:"group,omitempty"`    // set once the group is back
	Downtime float64       `json:"downtime_seconds,omitempty"`
}

// Failback drives a failback that has started. It is not safe for concurrent use.
type Failback struct {
	gateway     Returner
	source      Source // nil if an operator hands the group over
	group       string
	gatewayName string
	before      incarnation // of the group at the gateway, before the failback
	report      func(Stage)

	state         api.Failback
	lastText      string    // the text that was reported last
	handoverBegan time.Time // zero until the handover is requested
	handoverFrom  string    // the gateway that was asked to hand over
}

// StartFailback starts the failback of a group, or joins one that is running. The gateway then
// fetches the data by itself; only the handover needs a caller of Wait.
func StartFailback(ctx context.Context, gateway Returner, group string, opt FailbackOptions) (*Failback, error) {
	st, err := gateway.Status(ctx)
	if err != nil {
		return nil, err
	}

	g, err := st.Group(group)
	if err != nil {
		return nil, err
	}

	// A group that was already handed over returns at once, so the source must be checked first. If
	// the cluster has a point of the gateway's own group, that is the group which returns.
	if opt.Source != nil && g.Quota != nil && g.Committed.End > 0 {
		if err := checkSource(ctx, opt.Source, g.ID); err != nil {
			return nil, err
		}
	}

	state, err := gateway.StartFailback(ctx, group, api.FailbackStart{Lost: opt.Lost})
	if err != nil {
		return nil, err
	}
	if opt.Source != nil { // otherwise only the gateway knows which of the cluster's groups it brings back
		err = checkSource(ctx, opt.Source, state.Group)
	}
	if err != nil && (g.Failback == "" || g.Failback == api.FailbackFailed) {
		err = errors.Join(err, gateway.StopFailback(ctx, group))
	}
	if err != nil {
		return nil, err
	}

	return &Failback{
		gateway:     gateway,
		source:      opt.Source,
		group:       group,
		gatewayName: st.Node,
		before:      incarnationOf(st, g),
		state:       state,
	}, nil
}

// JoinFailback follows the failback of a gateway's own group, which another call has started.
// before is the status from before that call.
func JoinFailback(gateway Returner, before api.Status, group string) (*Failback, error) {
	g, err := before.Group(group)
	if err != nil {
		return nil, err
	}
	return &Failback{
		gateway:     gateway,
		group:       group,
		gatewayName: before.Node,
		before:      incarnationOf(before, g),
		state:       api.Failback{Group: g.ID},
	}, nil
}

// State returns the state that the gateway reported last.
func (fb *Failback) State() api.Failback { return fb.state }

// Wait requests the handover if there is a source, and returns when the group is back and
// replicates. Each call of report has either a text or a measure of progress.
func (fb *Failback) Wait(ctx context.Context, report func(Stage)) (FailbackResult, error) {
	tick := time.NewTicker(decisionPoll)
	defer tick.Stop()

	fb.report = report

	for {
		reopened, err := fb.poll(ctx)
		if err != nil {
			return FailbackResult{Failback: &fb.state}, err
		}
		if reopened {
			break
		}

		select {
		case <-ctx.Done():
			return FailbackResult{Failback: &fb.state}, fmt.Errorf("%w: %w; the gateway continues", api.ErrTimeout, ctx.Err())
		case <-tick.C:
		}
	}

	g, err := awaitDecision(ctx, fb.gateway, fb.before, api.GroupDecision{Act: api.ActRestore, Group: fb.state.Group}, func(s Stage) { fb.reportText(s.Text) })
	out := FailbackResult{Failback: &fb.state, Group: &g}
	if !fb.handoverBegan.IsZero() {
		out.Downtime = time.Since(fb.handoverBegan).Seconds()
	}
	return out, err
}

// poll checks the failback once and takes the next step. reopened is true once the gateway has
// begun to reopen the group.
func (fb *Failback) poll(ctx context.Context) (reopened bool, err error) {
	f, err := fb.gateway.Failback(ctx, fb.group)
	switch {
	case errors.Is(err, api.ErrUnavailable):
		return true, nil
	case errors.Is(err, api.ErrNotFound):
		st, serr := fb.gateway.Status(ctx)
		if serr == nil && fb.before.isCurrent(st) {
			return false, fmt.Errorf("%w: the failback was stopped", api.ErrConflict)
		}
		return true, nil
	case err != nil:
		return false, err
	}

	fb.state = f

	switch f.State {
	case api.FailbackFailed:
		return false, fmt.Errorf("%w: %s", api.ErrConflict, f.Error)
	case api.FailbackFilling, api.FailbackReturning:
		progress := FailbackProgress(f)
		fb.report(Stage{Progress: &progress})
	case api.FailbackFollowing:
		return false, fb.handleFollowing(ctx, f)
	}

	if f.Error != "" {
		fb.reportText(f.Error)
	}
	return false, nil
}

// handleFollowing acts once the gateway has caught up: it requests the handover, or tells the
// operator how to do that.
func (fb *Failback) handleFollowing(ctx context.Context, f api.Failback) error {
	switch {
	case f.Error != "":
		fb.reportText(f.Error)
	case !fb.handoverBegan.IsZero() && f.Holder != fb.handoverFrom && f.Holder != fb.gatewayName:
		return api.Advise(fmt.Errorf("%w: gateway %s has taken the group that %s handed over", api.ErrConflict, f.Holder, fb.handoverFrom),
			"this gateway now replicates from it; repeat the command with the address of %s", f.Holder)
	case fb.source == nil:
		fb.reportText(HandoverSteps(f))
	case fb.handoverBegan.IsZero() && f.Rounds > 0:
		fb.reportText("gateway " + f.Holder + " hands the group over")
		fb.handoverBegan, fb.handoverFrom = time.Now(), f.Holder
		if err := handOver(ctx, fb.source, f.Group); err != nil {
			return fmt.Errorf("this gateway stays up to date with the group, but the handover at gateway %s has failed: %w", f.Holder, err)
		}
		_, _ = fb.gateway.StartFailback(ctx, fb.group, api.FailbackStart{}) // makes the gateway check now, not at its next poll
	}

	return nil
}

// FailbackProgress returns the progress of a failback's current round.
func FailbackProgress(f api.Failback) api.Progress {
	return api.Progress{
		What:  "comparing with point " + fmt.Sprint(f.Head.End),
		Done:  f.Done,
		Total: f.Total,
		Unit:  "bytes",
	}
}

// HandoverSteps returns the advice for a failback that has caught up. It names the group by its
// UUID, because the other gateway may have another name for it, or another group of that name.
func HandoverSteps(f api.Failback) string {
	return api.Step("this gateway takes the group as soon as it is handed over; when its hosts have detached, run on "+f.Holder,
		shell.Join("weir", "migrate", "start", f.Group, "--handover"),
		shell.Join("weir", "migrate", "cutover", f.Group))
}

func (fb *Failback) reportText(text string) {
	if text != "" && text != fb.lastText {
		fb.lastText = text
		fb.report(Stage{Text: text})
	}
}

// checkSource returns an error unless source serves the group that is failing back. It compares
// UUIDs, because gateways often have groups of the same name, and handing over the wrong one would
// take it from its hosts.
func checkSource(ctx context.Context, source Source, group string) error {
	st, err := source.Status(ctx)
	if err != nil {
		return err
	}
	for _, g := range st.Groups {
		if g.ID == group {
			return nil
		}
	}
	return api.WithAdvice(fmt.Errorf("%w: gateway %s does not have group %s", api.ErrConflict, st.Node, group),
		api.Step("give --from the gateway that serves the group now; to see which one that is, run on a provider node", "weir status"))
}

// handOver cuts over the group with this UUID without a destination, so that another gateway can
// take it. It resumes a handover that has already begun, and aborts one that it has started if the
// cutover is rolled back.
func handOver(ctx context.Context, source Source, group string) error {
	m, err := source.Migration(ctx, group)
	started := false
	switch {
	case errors.Is(err, api.ErrNotFound), err == nil && (m.State == "done" || m.State == "aborted"):
		_, err = source.StartMigration(ctx, group, api.MigrationStart{Handover: true})
		started = true
	case err == nil && !m.Handover:
		return api.WithAdvice(fmt.Errorf("%w: another migration is active there", api.ErrConflict),
			api.Step("end it there first", "weir migrate abort"+api.GroupArgument(m.Group)))
	}

	if err != nil {
		return err
	}
	if _, err = source.Cutover(ctx, group, nil); err != nil && started {
		_, _ = source.AbortMigration(ctx, group) // refused if the cutover has passed its point of no return, or is still running
	}
	return err
}
