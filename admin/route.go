package admin

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// route is a declared call with what serves it. in is what the declaration has decoded.
type route struct {
	*calls.Spec
	serve func(ctx context.Context, in any, report func(api.Progress)) (any, error)
	write func(w http.ResponseWriter, r *http.Request, in any) error // of a call that answers with Bytes, or Follows
}

// answering serves a call that answers with JSON.
func answering[In, Out any](c calls.Call[In, Out], f func(context.Context, In) (Out, error)) *route {
	return reporting(c, func(ctx context.Context, in In, _ func(api.Progress)) (Out, error) { return f(ctx, in) })
}

// reporting serves a long call.
func reporting[In, Out any](c calls.Call[In, Out], f func(context.Context, In, func(api.Progress)) (Out, error)) *route {
	return &route{Spec: c.Spec, serve: func(ctx context.Context, in any, report func(api.Progress)) (any, error) {
		return f(ctx, in.(In), report)
	}}
}

// doing serves a call without an answer.
func doing[In any](c calls.Call[In, calls.None], f func(context.Context, In) error) *route {
	return &route{Spec: c.Spec, serve: func(ctx context.Context, in any, _ func(api.Progress)) (any, error) { return nil, f(ctx, in.(In)) }}
}

// writing serves a call that answers with bytes.
func writing[In any](c calls.Call[In, calls.Bytes], f func(context.Context, In, http.ResponseWriter) error) *route {
	return &route{Spec: c.Spec, write: func(w http.ResponseWriter, r *http.Request, in any) error { return f(r.Context(), in.(In), w) }}
}

// following serves a call that answers once, or as server-sent events.
func following[In, Out any](c calls.Call[In, Out], f func(context.Context, In) (Out, error), follow func(http.ResponseWriter, *http.Request, In) error) *route {
	r := answering(c, f)
	r.write = func(w http.ResponseWriter, r *http.Request, in any) error { return follow(w, r, in.(In)) }
	return r
}

// routeTable has the route of every declared call.
type routeTable map[*calls.Spec]*route

// newRouteTable fails unless each declared call has exactly one route.
func newRouteTable(parts ...[]*route) (routeTable, error) {
	t := routeTable{}
	for _, r := range slices.Concat(parts...) {
		if t[r.Spec] != nil {
			return nil, fmt.Errorf("admin: call %s has two routes", r.ID)
		}
		t[r.Spec] = r
	}
	for _, c := range calls.All() {
		if r := t[c]; r == nil || (r.write != nil) != (c.Bytes || c.Follows) {
			return nil, fmt.Errorf("admin: call %s has no route of its kind", c.ID)
		}
	}
	return t, nil
}

// noReport is for callers who do not ask for progress.
func noReport(api.Progress) {}

// read makes a call that takes nothing but path parameters, for the server itself.
func (t routeTable) read(ctx context.Context, c *calls.Spec, path map[string]string) (any, error) {
	in, err := c.Decode(calls.Request{Path: path})
	if err != nil {
		return nil, err
	}
	return t[c].serve(ctx, in, noReport)
}
