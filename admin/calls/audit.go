package calls

import (
	"time"

	"github.com/weirstor/weir/admin/api"
)

// The audit log.
var (
	ListAudit = declare[ListAuditIn, api.AuditList]("listAudit", "GET /audit", Spec{
		Summary: "The audit log of changes, with their authors and the old and new values, newest first",
		Role:    Admin,
	})
)

// ListAuditIn is the input of ListAudit.
type ListAuditIn struct {
	Who    string    `query:"who" doc:"only of this user or token"`
	Action string    `query:"action" doc:"only this operation"`
	Target string    `query:"target" doc:"only where the path contains this"`
	Since  time.Time `query:"since" doc:"RFC 3339 time; not before it"`
	Until  time.Time `query:"until" doc:"RFC 3339 time; before it"`
	Failed bool      `query:"failed" doc:"only what was refused, failed, or has no outcome"`
	Page
}
