package question

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
)

// Question is asked before a call that cannot be undone.
type Question struct {
	Text    string   `json:"text"`
	Effects []string `json:"effects"` // the preview, in clauses without a full stop
}

// ask returns nil if there are no effects.
func ask(text string, effects []string) *Question {
	if len(effects) == 0 {
		return nil
	}
	return &Question{text, effects}
}

// Clones lists the clones of a daemon.
type Clones interface {
	Clones(ctx context.Context) ([]api.Clone, error)
}

// DeleteClone asks before the writes of a clone are discarded. Those in a place of the user's
// survive once the clone is filled, and until then the daemon refuses a deletion that is not forced.
func DeleteClone(ctx context.Context, daemon Clones, name string, force bool) (*Question, error) {
	clones, err := daemon.Clones(ctx)
	i := slices.IndexFunc(clones, func(c api.Clone) bool { return c.Name == name || c.ID == name })
	if err != nil || i < 0 || clones[i].ReadOnly {
		return nil, err
	}

	clone := clones[i]
	var effects []string
	for _, v := range clone.Volumes {
		survives := v.Place != "" && (clone.Filled || !force)
		if !survives && v.OwnBytes > 0 {
			effects = append(effects, fmt.Sprintf("this would discard what was written to %s, which stores %s of its own",
				v.Export, size(v.OwnBytes)))
		}
	}

	return ask("Delete clone "+clone.Name+"?", effects), nil
}

// Rules reads retention rules, and previews new ones.
type Rules interface {
	Retention(ctx context.Context, group string) (api.RetentionPlan, error)
	SetRetention(ctx context.Context, group string, in api.RetentionSet) (api.RetentionPlan, error)
}

// SetRetention asks before a group gets a rule that deletes what the present rule keeps. It makes
// only a dry run.
func SetRetention(ctx context.Context, daemon Rules, group string, in api.RetentionSet) (*Question, error) {
	present, err := daemon.Retention(ctx, group)
	mayDelete := in.Default || in.Retention.KeepsLessThan(present.Retention) // only the daemon knows the default
	if err != nil || in.DryRun || !mayDelete {
		return nil, err
	}

	in.DryRun = true
	plan, err := daemon.SetRetention(ctx, group, in)
	if errors.Is(err, api.ErrConflict) {
		return nil, nil // the cluster refuses the real attempt too, and alerts the standby site to it
	}
	if err != nil {
		return nil, err
	}

	drops := len(plan.Drops) + plan.Unlisted
	deletes := drops > 0 || !plan.JournalRemoved.IsZero()
	if !deletes || !plan.Retention.KeepsLessThan(present.Retention) {
		return nil, nil
	}

	effects := []string{fmt.Sprintf("group %s would keep %s, and named points", plan.Group, plan.Retention.Text())}
	if drops > 0 {
		effects = append(effects, english.Plural(drops, "recovery point", "")+" would be deleted"+period(plan))
	}
	return ask("Set this rule? What it deletes cannot be brought back.", withJournal(effects, plan.JournalRemoved)), nil
}

// period says from which time the points are that a plan deletes.
func period(plan api.RetentionPlan) string {
	if len(plan.Drops) == 0 {
		return ""
	}

	oldest := "; the oldest is of " + api.TimeText(plan.Drops[0].Time)
	if plan.Unlisted > 0 || len(plan.Drops) == 1 {
		return oldest
	}
	return oldest + ", and the newest of " + api.TimeText(plan.Drops[len(plan.Drops)-1].Time)
}

func withJournal(effects []string, part api.JournalPart) []string {
	if part.IsZero() {
		return effects
	}
	return append(effects, "this would remove "+part.Text())
}

// DeletePoint asks before a point is deleted with a part of the journal, or for other volumes than
// the user has named.
func DeletePoint(label string, otherVolumes []string, journal api.JournalPart) *Question {
	var effects []string
	if len(otherVolumes) > 0 {
		effects = append(effects, fmt.Sprintf("point %s also contains %s, and would be deleted for all volumes",
			label, api.ShortList(otherVolumes, 20)))
	}
	return ask("Delete point "+label+"?", withJournal(effects, journal))
}

// DeleteMoment asks before the points of a common snapshot are deleted with parts of their journals.
// journals has one element for each point.
func DeleteMoment(m api.Moment, journals []api.JournalPart) *Question {
	var effects []string
	for i, part := range journals {
		if !part.IsZero() {
			effects = append(effects, fmt.Sprintf("in group %s, this would also remove %s", m.Points[i].Group, part.Text()))
		}
	}
	return ask("Delete the snapshot?", effects)
}
