package admin

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// route is a declared call with its handler. in is the decoded input.
// The generic constructors are not inlined, because each inlined copy compiles its closure again.
type route struct {
	*calls.Spec
	serve func(ctx context.Context, in any, report func(api.Progress)) (any, error)
	write func(w http.ResponseWriter, r *http.Request, in any) error // for a call that returns Bytes or has Follows set
}

// jsonRoute returns the route for a call with a JSON response.
//
//go:noinline
func jsonRoute[In, Out any](c calls.Call[In, Out], f func(context.Context, In) (Out, error)) *route {
	return &route{
		Spec: c.Spec,
		serve: func(ctx context.Context, in any, _ func(api.Progress)) (any, error) {
			return f(ctx, in.(In))
		},
	}
}

// progressRoute returns the route for a long call that reports progress.
//
//go:noinline
func progressRoute[In, Out any](c calls.Call[In, Out], f func(context.Context, In, func(api.Progress)) (Out, error)) *route {
	return &route{
		Spec: c.Spec,
		serve: func(ctx context.Context, in any, report func(api.Progress)) (any, error) {
			return f(ctx, in.(In), report)
		},
	}
}

// emptyRoute returns the route for a call without a response body.
//
//go:noinline
func emptyRoute[In any](c calls.Call[In, calls.None], f func(context.Context, In) error) *route {
	return &route{Spec: c.Spec, serve: func(ctx context.Context, in any, _ func(api.Progress)) (any, error) { return nil, f(ctx, in.(In)) }}
}

// bytesRoute returns the route for a call that responds with bytes.
func bytesRoute[In any](c calls.Call[In, calls.Bytes], f func(context.Context, In, http.ResponseWriter) error) *route {
	return &route{Spec: c.Spec, write: func(w http.ResponseWriter, r *http.Request, in any) error { return f(r.Context(), in.(In), w) }}
}

// streamRoute returns the route for a call that responds once or as server-sent events.
func streamRoute[In, Out any](c calls.Call[In, Out], f func(context.Context, In) (Out, error), follow func(http.ResponseWriter, *http.Request, In) error) *route {
	r := jsonRoute(c, f)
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

// read makes an internal call that takes only path parameters.
func (t routeTable) read(ctx context.Context, c *calls.Spec, path map[string]string) (any, error) {
	in, err := c.Decode(calls.Request{Path: path})
	if err != nil {
		return nil, err
	}
	return t[c].serve(ctx, in, noReport)
}
