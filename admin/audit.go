package admin

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/admin/auth"
)

// Audit returns the audit log, for changes that come by other ways. It is open until Close.
func (s *Server) Audit() *audit.Log { return s.audit }

func (s *Server) auditRoutes() []route {
	return []route{
		{Method: http.MethodGet, Path: "/audit", ID: "listAudit", Role: auth.Admin,
			Summary: "Who changed what, from where, with what before and after; the newest first",
			Query: []query{{"who", "string", "only of this user or token"}, {"action", "string", "only this operation"},
				{"target", "string", "only where the path contains this"}, {"since", "string", "RFC 3339 time; not before it"},
				{"until", "string", "RFC 3339 time; before it"}, {"failed", "boolean", "only what was refused, failed, or has no outcome"},
				limitQuery, cursorQuery},
			Response: api.AuditList{}, Status: http.StatusOK, serve: s.listAudit},
	}
}

func (s *Server) listAudit(_ context.Context, r *request) (any, error) {
	q := r.http.URL.Query()
	f := audit.Filter{Who: q.Get("who"), Action: q.Get("action"), Target: q.Get("target")}
	limit, cursor, err := r.page()
	if err == nil {
		f.Failed, err = r.boolean("failed")
	}
	if err == nil && cursor != "" {
		f.Before, err = strconv.ParseUint(cursor, 10, 64)
		if err != nil || f.Before == 0 {
			err = fmt.Errorf("%w: cursor %q", api.ErrInvalid, cursor)
		}
	}
	for name, to := range map[string]*time.Time{"since": &f.Since, "until": &f.Until} {
		if v := q.Get(name); v != "" && err == nil {
			if *to, err = time.Parse(time.RFC3339, v); err != nil {
				err = fmt.Errorf("%w: %s: %q is no time such as 2026-11-23T00:00:00Z", api.ErrInvalid, name, v)
			}
		}
	}
	if err != nil {
		return nil, err
	}
	items, more, damaged, err := s.audit.Query(f, limit)
	out := api.AuditList{Items: list(items), Damaged: damaged}
	if more {
		out.Next = strconv.FormatUint(items[len(items)-1].Seq, 10)
	}
	return out, err
}

// noteLogin keeps who has got in or out, or with failed who has not got in. Strangers can fail as often as they like: what
// is more than a few times a minute is counted only, and the next one that is kept says how many there were.
func (s *Server) noteLogin(r *http.Request, action, who string, failed error) {
	caller := auth.Caller{Name: clipped(who), Via: "login", Address: auth.Address(r)}
	status, problem := http.StatusSeeOther, ""
	if failed != nil {
		if s.flood.failed.Take("", 1) > 0 {
			s.flood.unseen.Add(1)
			return
		}
		p := api.ProblemOf(failed)
		status, problem = p.Status, p.Error()
		if n := s.flood.unseen.Swap(0); n > 0 {
			problem += fmt.Sprintf(" (%d more before it, by anybody, are not in this log)", n)
		}
	}
	seq, err := s.audit.Begin(api.AuditEntry{Who: caller.Name, Via: caller.Via, From: caller.Address, Action: action, Target: r.URL.Path})
	if err == nil {
		err = s.audit.End(seq, status, problem, nil)
	}
	if err != nil {
		s.auditFailed(action, caller, err)
	}
}
