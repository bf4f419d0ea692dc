package admin

import (
	"net/http"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/web"
)

// pageSource supplies the pages with data from the shared status cache, the journal and the Backend.
type pageSource struct {
	Backend
	status  *statusCache
	journal *Journal
	jobs    jobService
	gate    *auth.Gate
	audit   *auditor
}

var _ web.Source = pageSource{}

// Status implements web.Source.
func (p pageSource) Status() api.Status { return p.status.get() }

// Events implements web.Source.
func (p pageSource) Events(seq uint64) []api.Event { return p.journal.Since(seq) }

// Jobs implements web.Source.
func (p pageSource) Jobs() []api.Job { return p.jobs.list() }

// Users implements web.Source.
func (p pageSource) Users() []api.User { return p.gate.Users() }

// Tokens implements web.Source.
func (p pageSource) Tokens() []api.Token { return p.gate.Tokens() }

// Audit implements web.Source.
func (p pageSource) Audit(before uint64, limit int) (api.AuditList, error) {
	return p.audit.page(audit.Filter{Before: before}, limit)
}

// pageRoles maps the roles of package auth to those of package web.
var pageRoles = map[auth.Role]web.Role{auth.Viewer: web.RoleViewer, auth.Operator: web.RoleOperator, auth.Admin: web.RoleAdmin}

// viewerOf returns the user who requests a page.
func viewerOf(r *http.Request) web.Viewer {
	c := auth.From(r.Context())
	v := web.Viewer{Role: pageRoles[c.Role], CSRF: c.CSRF}
	if c.Via == auth.ViaSession {
		v.Name = c.Name
	}
	return v
}
