package api

import (
	"encoding/json"
	"time"
)

// AuditEntry records a change or an attempted change. It contains no passwords, secrets or tokens.
type AuditEntry struct {
	Seq     uint64          `json:"seq" doc:"grows with each entry"`
	Time    time.Time       `json:"time"`
	Who     string          `json:"who"`
	Role    string          `json:"role" doc:"the caller's role at that time"`
	Via     string          `json:"via" doc:"how the caller authenticated: local, token, session; login for a call before authentication; cluster for a call at the provider's port"`
	From    string          `json:"from" doc:"address of the peer"`
	Action  string          `json:"action" doc:"operation of this API, or login, logout, setup; or method of the provider's port"`
	Target  string          `json:"target" doc:"path and query; at the provider's port a group or a name"`
	Request json.RawMessage `json:"request,omitempty" doc:"body of the request"`
	Before  json.RawMessage `json:"before,omitempty" doc:"the resource before the change; absent if it did not exist"`
	After   json.RawMessage `json:"after,omitempty" doc:"the resource after the change; for an operation that continues, its job"`
	Status  int             `json:"status" doc:"HTTP status of the answer; 0: the process ended before it"`
	Problem string          `json:"problem,omitempty" doc:"why it was refused or failed"`
	Ended   time.Time       `json:"ended,omitzero"`
}

// AuditList is a page of the audit log.
type AuditList struct {
	Items   []AuditEntry `json:"items" doc:"the newest first"`
	Next    string       `json:"next,omitempty" doc:"cursor of the next page; absent on the last one"`
	Damaged int          `json:"damaged" doc:"lines of the log that were read and not understood"`
}
