package admin

import (
	"cmp"
	"context"
	"net/http"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/outcome"
	"github.com/weirstor/weir/admin/question"
)

// The console's forms make the same calls as every client, but accept formMediaType. They then get
// a formResponse, which is private to the console.
const (
	formMediaType   = "application/vnd.weir.form+json"
	confirmedHeader = "Weir-Confirmed" // the user has agreed to the question of an earlier response
)

// formResponse has either a question, in which case the call was not made, or the call's result.
type formResponse struct {
	Question *question.Question `json:"question,omitempty"`
	Result   any                `json:"result,omitempty"`
	Outcome  outcome.Outcome    `json:"outcome,omitzero"`
}

// fromForm reports whether a form of the console makes the call.
func (r *request) fromForm() bool { return r.http.Header.Get("Accept") == formMediaType }

// askFirst responds with a question if a form's call would destroy data, and the user has not agreed
// yet. It changes nothing, so the audit log gets no entry.
func (d *dispatcher) askFirst(w http.ResponseWriter, r *route, req *request) (asked bool, err error) {
	ask := d.questions[r.Spec]
	if ask == nil || !req.fromForm() || req.http.Header.Get(confirmedHeader) != "" {
		return false, nil
	}
	if err := d.decode(r, req); err != nil {
		return false, err
	}

	q, err := ask(req.http.Context(), req.in)
	if err != nil || q == nil {
		return false, err
	}

	names := d.eventLog.HomeNames()
	for i, effect := range q.Effects {
		q.Effects[i] = names.Replace(effect)
	}
	return true, writeJSON(w, http.StatusOK, formResponse{Question: q})
}

// answerForm responds with the result of a call, and with the words for it.
func (d *dispatcher) answerForm(w http.ResponseWriter, r *route, req *request) error {
	var words outcome.Outcome
	if r.Spec == calls.GetJob.Spec {
		words = outcome.OfJob(req.result.(api.Job))
	} else {
		sameState := req.before != nil && etag(req.before) == etag(req.after)
		words = outcome.Of(r.Spec, req.in, req.result, sameState)
	}

	words.Text = d.eventLog.HomeNames().Replace(words.Text)
	return writeJSON(w, http.StatusOK, formResponse{Result: req.result, Outcome: words})
}

// questionTable has the calls before which the commands ask. A function gets the decoded input.
type questionTable map[*calls.Spec]func(ctx context.Context, in any) (*question.Question, error)

func newQuestionTable(b Backend) questionTable {
	return questionTable{
		calls.DeleteClone.Spec: func(ctx context.Context, input any) (*question.Question, error) {
			in := input.(calls.DeleteCloneIn)
			return question.DeleteClone(ctx, b.Clones, in.Clone, in.Force)
		},
		calls.SetRetention.Spec: func(ctx context.Context, input any) (*question.Question, error) {
			in := input.(calls.ToGroup[api.RetentionSet])
			return question.SetRetention(ctx, b.Retention, in.Group, in.Body)
		},
		calls.Revert.Spec: func(ctx context.Context, input any) (*question.Question, error) {
			in := input.(calls.RevertIn)
			in.DryRun = true
			preview, err := b.Reverter.Revert(ctx, in.Group, in.RevertRequest, noReport)
			return question.Revert(in.RevertRequest, preview), err
		},
		calls.DeleteSnapshot.Spec: func(ctx context.Context, input any) (*question.Question, error) {
			in := input.(calls.OfPoint)
			journal, err := b.Snapshots.PreviewSnapshotDeletion(ctx, in.Group, in.Point)
			return question.DeletePoint(in.Point, nil, journal), err // the page names all volumes
		},
		calls.DeleteMoment.Spec: func(ctx context.Context, input any) (*question.Question, error) {
			return askBeforeMomentDeletion(ctx, b, input.(calls.OfPoint))
		},
	}
}

func askBeforeMomentDeletion(ctx context.Context, b Backend, in calls.OfPoint) (*question.Question, error) {
	m, err := b.Moments.Moment(ctx, in.Group, in.Point)
	if err != nil {
		return nil, err
	}

	journals := make([]api.JournalPart, len(m.Points))
	for i, p := range m.Points {
		journals[i], err = b.Snapshots.PreviewSnapshotDeletion(ctx, cmp.Or(p.GroupID, p.Group), p.Point.ExactLabel())
		if err != nil {
			return nil, err
		}
	}

	return question.DeleteMoment(m, journals), nil
}
