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
	Failback(ctx context.Context, group string) (api.Failback, error)
}

// Failback follows a failback that a gateway runs by itself. It is not safe for concurrent use.
type Failback struct {
	gateway Returner
	before  incarnation // of the group at the gateway, before the failback
	groupID string      // of the cluster's group, which may differ from the gateway's
	report  func(Stage)

	lastText string // the text that was reported last
}

// JoinFailback follows the failback of a gateway's own group, which another call has started.
// before is the status from before that call.
func JoinFailback(gateway Returner, before api.Status, group string) (*Failback, error) {
	g, err := before.Group(group)
	if err != nil {
		return nil, err
	}
	return &Failback{gateway: gateway, before: incarnationOf(g), groupID: g.ID}, nil
}

// Wait returns the group once it is back and replicates. Each call of report has either a text or a
// measure of progress.
func (fb *Failback) Wait(ctx context.Context, report func(Stage)) (api.Group, error) {
	tick := time.NewTicker(decisionPoll)
	defer tick.Stop()

	fb.report = report

	for {
		reopened, err := fb.poll(ctx)
		if err != nil {
			return api.Group{}, err
		}
		if reopened {
			break
		}

		select {
		case <-ctx.Done():
			return api.Group{}, fmt.Errorf("%w: %w; the gateway continues", api.ErrTimeout, ctx.Err())
		case <-tick.C:
		}
	}

	decision := api.GroupDecision{Act: api.ActRestore, Group: fb.groupID}
	return awaitDecision(ctx, fb.gateway, fb.before, decision, func(s Stage) { fb.reportText(s.Text) })
}

// poll checks the failback once. reopened is true once the gateway has begun to reopen the group.
func (fb *Failback) poll(ctx context.Context) (reopened bool, err error) {
	f, err := fb.gateway.Failback(ctx, fb.before.group)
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

	fb.groupID = f.Group

	switch {
	case f.State == api.FailbackFailed:
		return false, fmt.Errorf("%w: %s", api.ErrConflict, f.Error)
	case f.State != api.FailbackFollowing:
		progress := FailbackProgress(f)
		fb.report(Stage{Progress: &progress})
	case f.Error == "":
		fb.reportText(HandoverSteps(f))
	}

	fb.reportText(f.Error)
	return false, nil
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
