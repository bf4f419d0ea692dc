package admin

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/jobs"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/admin/noshell"
	"github.com/weirstor/weir/admin/once"
	"github.com/weirstor/weir/admin/partial"
)

// dispatcher serves a request according to its call's declaration. It checks the role, runs the
// steps in change.go for a change, decodes the input, calls the route and encodes the response. It
// reaches the system only through the routes. The Server owns it. It is safe for concurrent use.
type dispatcher struct {
	routes routeTable
	audit  *auditor
	jobs   *jobs.Manager
	status *statusCache
	once   *once.Store // responses by idempotency key
	turns  keyedMutex  // by resource

	questions questionTable // for forms

	life     context.Context // ends when the server closes
	eventLog *EventLog

	secondary   error // see Options.Secondary
	onAppliance bool
}

// problemFor describes the error of a request. On an appliance, a browser gets advice that needs no
// shell.
func (d *dispatcher) problemFor(r *http.Request, err error) *api.Problem {
	names := d.eventLog.HomeNames()
	p := *api.ProblemOf(err)
	p.Detail = names.Replace(p.Detail)
	p.Action = names.Replace(p.Action)

	if d.onAppliance && auth.From(r.Context()).Via == auth.ViaSession {
		return noshell.Problem(&p)
	}
	return &p
}

func (d *dispatcher) serve(w http.ResponseWriter, r *route, req *request) error {
	if err := allowed(req, r.Spec, r.Role); err != nil {
		return err
	}
	if d.secondary != nil && !secondaryAnswers(r.Spec) {
		return d.secondary
	}
	req.Body, req.Stream = bodyOf(req.http), req.http.Body
	if asked, err := d.askFirst(w, r, req); asked || err != nil {
		return err
	}
	if r.Changes() {
		return d.change(w, r, req)
	}
	return d.answer(w, r, req)
}

// allowed checks that the caller has the role, or is a protector who makes one of its calls for its
// own machine.
func allowed(req *request, call *calls.Spec, role string) error {
	who := auth.From(req.http.Context())
	if who.Role.May(auth.Role(role)) || who.Role == auth.Protector && call.ForProtector() && req.Path["machine"] == who.Machine {
		return nil
	}
	return forbidden(who, auth.Role(role))
}

// decode sets the request's input, checks the role that it needs, and adds the settings that it
// leaves out.
func (d *dispatcher) decode(r *route, req *request) (err error) {
	if req.in, err = r.Decode(req.Request); err != nil {
		return err
	}
	if err := allowed(req, r.Spec, r.RoleFor(req.in)); err != nil {
		return err
	}

	req.in, err = r.Complete(req.in, req.Body, func(read *calls.Spec) (any, error) {
		return d.routes.read(req.http.Context(), read, req.Path)
	})
	return err
}

// answer serves a call and responds in the requested form: JSON, a stream or a job.
func (d *dispatcher) answer(w http.ResponseWriter, r *route, req *request) (err error) {
	if err := d.decode(r, req); err != nil {
		return err
	}

	req.status = r.Status

	switch {
	case r.Bytes, r.Follows && req.wantsStream():
		return r.write(w, req.http, req.in)
	case r.Long && req.prefersAsync():
		return d.asJob(w, r, req)
	case r.Long && req.wantsStream():
		return d.asStream(w, r, req)
	}

	if req.result, err = d.callInRequest(r, req, noReport); err != nil {
		return err
	}

	if r.Method != http.MethodDelete {
		req.after = d.routes.state(r, req)
		if req.after != nil {
			w.Header().Set("ETag", etag(req.after))
		}
	}

	if req.fromForm() {
		return d.answerForm(w, r, req)
	}
	if r.Out == nil {
		w.WriteHeader(r.Status)
		return nil
	}

	return writeJSON(w, r.Status, req.result)
}

// callInRequest is call for a client that waits. A change that has passed its point of no return
// continues if the client disconnects, and an event then reports its failure.
func (d *dispatcher) callInRequest(r *route, req *request, report func(api.Progress)) (any, error) {
	if !r.Changes() {
		return d.call(req.http.Context(), r, req.in, report)
	}

	ctx, release := noreturn.Bind(req.http.Context(), d.life)
	defer release()

	v, err := d.call(ctx, r, req.in, report)
	if err != nil && noreturn.Unattended(ctx) && d.life.Err() == nil {
		p := api.ProblemOf(err)
		text := fmt.Sprintf("%s has failed after its caller had disconnected: %s", jobTitle(r, req, d.status.get()), p.Detail)
		d.eventLog.Publish(api.Event{Level: "error", Kind: "operation.failed", Text: api.Steps(text, p.Action)})
	}

	return v, err
}

// call runs the route and prepares its result for encoding.
func (d *dispatcher) call(ctx context.Context, r *route, in any, report func(api.Progress)) (any, error) {
	if r.Changes() {
		defer d.status.invalidate() // so that every page shows the change once the caller has the response
	}
	v, err := r.serve(ctx, in, report)
	if err != nil && !partial.Is(err) || v == nil {
		return nil, err
	}
	if err := checkLists(reflect.ValueOf(v)); err != nil {
		return nil, err
	}
	return api.Filled(v), err
}

// recoveryCalls are the long calls that bring back data or machines, or that such a call needs
// first. When an admin starts one as a job, the other jobs must not keep it from running.
var recoveryCalls = []*calls.Spec{
	calls.Failover.Spec, calls.FailoverGroups.Spec, calls.FailoverPlan.Spec, calls.Cutover.Spec, calls.CutoverPlan.Spec,
	calls.CutoverVolumes.Spec, calls.Revert.Spec, calls.RestoreMachine.Spec, calls.AssembleSnapshot.Spec, calls.StopRun.Spec,
}

// asJob starts a long call as a job, and responds with the job and its location.
func (d *dispatcher) asJob(w http.ResponseWriter, r *route, req *request) error {
	caller := auth.From(req.http.Context())
	start := d.jobs.Start
	if caller.Role.May(auth.Admin) && slices.Contains(recoveryCalls, r.Spec) {
		start = d.jobs.StartUrgent
	}

	title := jobTitle(r, req, d.status.get())
	j, err := start(r.ID, title, caller.Name, func(ctx context.Context, report func(api.Progress)) (any, error) {
		return d.call(auth.With(ctx, caller), r, req.in, report)
	})
	if err != nil {
		return err
	}

	short := j
	short.Log = nil
	req.status, req.result = http.StatusAccepted, short
	w.Header().Set("Location", calls.GetJob.PathWith(func(string) string { return j.ID }))
	w.Header().Set("Preference-Applied", "respond-async")
	return writeJSON(w, req.status, j)
}

// streamProblem is the last event of a long call that has failed.
type streamProblem struct {
	*api.Problem
	Result any `json:"result,omitempty"` // of the groups that have not failed
}

// asStream serves a long call as a stream of "progress" events, followed by one "result" or
// "problem" event. It waits for the goroutine that runs the call.
func (d *dispatcher) asStream(w http.ResponseWriter, r *route, req *request) error {
	type outcome struct {
		v   any
		err error
	}

	progress := make(chan api.Progress, 1)
	done := make(chan outcome, 1)
	go func() {
		var o outcome
		defer func() {
			if p := recover(); p != nil { // the recovery middleware does not cover this goroutine
				o.err = fmt.Errorf("the call failed: %v", p)
			}
			done <- o
		}()
		o.v, o.err = d.callInRequest(r, req, func(p api.Progress) { offer(progress, p) })
	}()

	out := openStream(w)
	ping := time.NewTicker(streamPing)
	defer ping.Stop()

	for {
		select {
		case p := <-progress:
			_ = out.send("progress", 0, p) // the call learns of a disconnection through its context
		case <-ping.C:
			_ = out.ping()
		case o := <-done:
			req.result, req.failed = o.v, o.err
			if o.err != nil {
				_ = out.send("problem", 0, streamProblem{d.problemFor(req.http, o.err), o.v})
				return nil
			}
			_ = out.send("result", 0, o.v)
			return nil
		}
	}
}
