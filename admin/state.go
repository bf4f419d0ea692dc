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

// state returns the calls.State of the resource at a path; nil when it has none, or is not there.
func (t routeTable) state(ctx context.Context, path string, params map[string]string) any {
	for _, c := range calls.All() {
		if c.Path != path || c.State == nil {
			continue
		}
		v, err := t.read(ctx, c.State.Read, params)
		if err != nil {
			return nil
		}
		return c.State.Of(v, func(name string) string { return params[name] })
	}
	return nil
}

// resource names what a call changes by what it is, not by how the caller calls it: a volume by name and by ID is one, and
// so is a point by name and by end. Otherwise two changes could both find what their If-Match says.
func (t routeTable) resource(ctx context.Context, c *calls.Spec, params map[string]string) string {
	return c.PathWith(func(name string) string { return cmp.Or(t.identity(ctx, name, params), params[name]) })
}

// finders are the calls that find what has several names, by path parameter.
var finders = map[string]*calls.Spec{"volume": calls.GetVolume.Spec, "group": calls.GetGroup.Spec, "point": calls.GetSnapshot.Spec, "token": calls.ListTokens.Spec}

// identity is the one name of what a path parameter stands for; "" when it has no other, or is not there.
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

// etag names what can be changed of a resource as it is now (RFC 9110 section 8.8.3). Counters that change by
// themselves are no part of it.
func etag(state any) string {
	b, err := json.Marshal(state)
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(b)
	return `"` + hex.EncodeToString(sum[:8]) + `"`
}

// ifMatch refuses a change of something that is not as the caller thinks (RFC 9110 section 13.1.1).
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
	return api.Advise(fmt.Errorf("%w: it is not as If-Match says", api.ErrStale), "read it again, and decide again")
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
