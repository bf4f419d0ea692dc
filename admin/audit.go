package admin

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/intercept/durable"
)

// auditor writes changes and logins to the audit log, limits how much one caller can write, and
// publishes an event when entries are missing. The Server owns it. It is safe for concurrent use.
type auditor struct {
	*audit.Log
	flood    auditLimits
	eventLog *EventLog
	log      *slog.Logger
}

func openAuditor(files durable.Files, dir string, eventLog *EventLog, log *slog.Logger) (*auditor, error) {
	l, err := audit.Open(files, dir, time.Now)
	if err != nil {
		return nil, err
	}

	l.OnDrop(func(first, last uint64) {
		eventLog.Publish(api.Event{
			Level: "warning",
			Kind:  "audit.dropped",
			Text:  fmt.Sprintf("entries %d to %d of the audit log were removed to make space for newer ones", first, last),
		})
	})

	return &auditor{l, newAuditLimits(time.Now), eventLog, log}, nil
}

func (a *auditor) routes() []*route {
	return []*route{
		jsonRoute(calls.ListAudit, func(_ context.Context, in calls.ListAuditIn) (api.AuditList, error) {
			before, err := numberAt(in.Cursor)
			if err != nil {
				return api.AuditList{}, err
			}

			return a.page(audit.Filter{
				Who:    in.Who,
				Action: in.Action,
				Target: in.Target,
				Since:  in.Since,
				Until:  in.Until,
				Failed: in.Failed,
				Before: before,
			}, in.Limit)
		}),
	}
}

func (a *auditor) page(f audit.Filter, limit int) (api.AuditList, error) {
	items, more, damaged, err := a.Query(f, limit)
	out := api.AuditList{Items: items, Damaged: damaged}
	if more {
		out.Next = strconv.FormatUint(items[len(items)-1].Seq, 10)
	}
	return out, err
}

// begin logs the start of a change, and returns a function that logs its outcome.
func (a *auditor) begin(ctx context.Context, action string, req *request, before any) func(status int, err error, after any) {
	who := auth.From(ctx)
	seq, err := a.Begin(api.AuditEntry{
		Who:     who.Name,
		Role:    string(who.Role),
		Via:     who.Via,
		From:    who.Address,
		Action:  action,
		Target:  truncate(req.http.URL.RequestURI()),
		Request: a.detail(who, audit.Redact(req.Body)),
		Before:  a.detail(who, audit.RedactValue(before)),
	})
	if err != nil {
		a.reportFailure(action, who, err)
		return func(int, error, any) {}
	}

	return func(status int, err error, after any) {
		problem := ""
		if err != nil {
			p := api.ProblemOf(err)
			status, problem = p.Status, p.Error()
		} else if req.replayed {
			problem = "repeated response for the same idempotency key"
		}
		if err := a.End(seq, status, truncate(problem), a.detail(who, audit.RedactValue(after))); err != nil {
			a.reportFailure(action, who, err)
		}
	}
}

// reportFailure reports that an entry could not be written to the audit log.
func (a *auditor) reportFailure(action string, who auth.Caller, err error) {
	a.log.Error("the audit log could not be written", "action", action, "who", who.Name, "from", who.Address, "err", err)
	a.eventLog.Publish(api.Event{
		Level: "error",
		Kind:  "audit.failed",
		Text:  fmt.Sprintf("%s by %s from %s is not in the audit log: %v", action, who.Name, who.Address, err),
	})
}

// recordLogin records a login or logout, or a failed attempt if failed is set. Anybody can cause
// failures, so beyond a few per minute they are only counted, and the next recorded entry includes
// the count.
func (a *auditor) recordLogin(r *http.Request, action, who string, failed error) {
	caller := auth.Caller{Name: truncate(who), Via: "login", Address: auth.Address(r)}

	status, problem := http.StatusSeeOther, ""
	if failed != nil {
		if a.flood.failed.Take("", 1) > 0 {
			a.flood.unlogged.Add(1)
			return
		}
		p := api.ProblemOf(failed)
		status, problem = p.Status, p.Error()
		if n := a.flood.unlogged.Swap(0); n > 0 {
			problem += fmt.Sprintf(" (%d earlier calls are not in this log)", n)
		}
	}

	seq, err := a.Begin(api.AuditEntry{
		Who:    caller.Name,
		Via:    caller.Via,
		From:   caller.Address,
		Action: action,
		Target: r.URL.Path,
	})
	if err == nil {
		err = a.End(seq, status, problem, nil)
	}
	if err != nil {
		a.reportFailure(action, caller, err)
	}
}
