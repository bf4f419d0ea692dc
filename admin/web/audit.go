package web

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const (
	auditShown = 50
	auditEvery = 3 * time.Second // refresh interval for one viewer
)

func (s *Site) auditPage() *page {
	return &page{
		path: "/audit",
		file: "audit.html",
		nav:  "events",
		role: RoleAdmin,
		open: func(_ context.Context, v *visit) error {
			v.title = "Audit log"
			return nil
		},
		parts: func(_ context.Context, v *visit) ([]part, error) {
			list, err := cachedCall(v, "audit", auditEvery, func() (api.AuditList, error) { return v.site.opt.Source.Audit(0, auditShown) })
			return []part{{"changes", "changelist", list}}, err
		},
	}
}

// olderAudit returns the fragment with the next rows of the audit log.
func (s *Site) olderAudit() *page {
	return &page{
		path:     "/audit/older",
		file:     "olderaudit.html",
		nav:      "events",
		role:     RoleAdmin,
		fragment: true,
		open:     openAudit,
	}
}

func openAudit(_ context.Context, v *visit) error {
	before := uint64(0)
	if s := v.http.URL.Query().Get("before"); s != "" {
		var err error
		if before, err = strconv.ParseUint(s, 10, 64); err != nil {
			return fmt.Errorf("%w: before: %w", api.ErrInvalid, err)
		}
	}
	list, err := v.site.opt.Source.Audit(before, auditShown)
	v.model = list
	return err
}

// changesOf lists the fields that an entry changed, with their old and new values. For a new
// resource, it lists the request's fields.
func changesOf(e api.AuditEntry) (out []string) {
	before, after, asked := fieldsOf(e.Before), fieldsOf(e.After), fieldsOf(e.Request)
	if before == nil || after == nil {
		for _, name := range slices.Sorted(maps.Keys(asked)) {
			out = append(out, name+": "+asked[name])
		}
		return out
	}

	for _, name := range slices.Sorted(maps.Keys(after)) {
		if before[name] != after[name] {
			out = append(out, fmt.Sprintf("%s: %s → %s", name, before[name], after[name]))
		}
	}

	return out
}

// fieldsOf returns the fields of a JSON object as raw JSON, or nil if the value is not an object.
func fieldsOf(object json.RawMessage) map[string]string {
	var fields map[string]json.RawMessage
	if json.Unmarshal(object, &fields) != nil || fields == nil {
		return nil
	}
	out := make(map[string]string, len(fields))
	for name, value := range fields {
		out[name] = string(value)
	}
	return out
}
