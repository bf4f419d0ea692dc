package admin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// state returns the calls.State of a request's resource, or nil if the resource has none or does not
// exist. If the request has just read the resource, its result is used, so that the ETag describes
// the response and takes no further round trip to the provider.
func (t routeTable) state(r *route, req *request) any {
	for _, c := range calls.All() {
		if c.Path != r.Path || c.State == nil {
			continue
		}

		shown := req.result
		if r.Spec != c.State.Read || req.http.URL.RawQuery != "" {
			read, err := t.read(req.http.Context(), c.State.Read, req.Path)
			if err != nil {
				return nil
			}
			shown = api.Filled(read) // as a result is
		}
		return c.State.Of(shown, func(name string) string { return req.Path[name] })
	}
	return nil
}

// resource returns the canonical key of the resource that a call changes. A volume has the same key
// by name and by ID, and a point by name and by end. Otherwise two concurrent changes could both
// pass their If-Match check.
func (t routeTable) resource(ctx context.Context, c *calls.Spec, params map[string]string) string {
	return c.PathWith(func(name string) string { return cmp.Or(t.identity(ctx, name, params), params[name]) })
}

// finders maps path parameters to the calls that look up a resource with several names.
var finders = map[string]*calls.Spec{
	"volume": calls.GetVolume.Spec,
	"group":  calls.GetGroup.Spec,
	"point":  calls.GetSnapshot.Spec,
	"token":  calls.ListTokens.Spec,
}

// identity returns the canonical name for a path parameter's value, or "" if the resource has only
// one name or does not exist.
func (t routeTable) identity(ctx context.Context, name string, params map[string]string) string {
	if finders[name] == nil {
		return ""
	}

	found, err := t.read(ctx, finders[name], params)
	if err != nil {
		return ""
	}

	switch v := found.(type) {
	case api.Volume:
		return v.ID
	case api.Group:
		return v.ID
	case api.Snapshot:
		return strconv.FormatUint(v.Point.End, 10)
	case api.TokenList:
		for _, token := range v.Items {
			if token.ID == params[name] || token.Name == params[name] {
				return token.ID
			}
		}
	}

	return ""
}

// etag returns the entity tag for a resource's settable state (RFC 9110 section 8.8.3). Counters
// that change by themselves do not affect it.
func etag(state any) string {
	b, err := json.Marshal(state)
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(b)
	return `"` + hex.EncodeToString(sum[:8]) + `"`
}

// ifMatch refuses a change if the resource does not match the caller's If-Match (RFC 9110 section
// 13.1.1).
func ifMatch(req *request, before any, known bool) error {
	want := req.http.Header.Values("If-Match")
	if len(want) == 0 {
		return nil
	}
	if !known {
		return fmt.Errorf("%w: this call has no ETag to match", api.ErrInvalid)
	}
	if before != nil && matchesAny(want, etag(before)) {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: the resource has changed, and does not match If-Match", api.ErrStale), "read it again, then repeat the change if it is still needed")
}

// matchesAny reports whether a list of entity tags, or *, holds tag.
func matchesAny(headers []string, tag string) bool {
	for _, h := range headers {
		for t := range strings.SplitSeq(h, ",") {
			if t = strings.TrimSpace(t); t == "*" || t == tag {
				return true
			}
		}
	}
	return false
}
