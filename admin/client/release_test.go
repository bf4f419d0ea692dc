package client

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/target/release"
)

// An old daemon could ignore a part of a request, so it must not get the change at all.
func TestReleaseIsCheckedBeforeAChange(t *testing.T) {
	const greet, change = "GET /healthz", "POST /api/v1/recovery/plans/shop/check"
	for _, tc := range []struct {
		name, greeting string
		refusal        string
		requests       []string
	}{
		{name: "this release", greeting: release.Greeting, requests: []string{greet, change, change}},
		{name: "no greeting", refusal: "Upgrade it to " + release.OldestPeer, requests: []string{greet, greet}},
		{name: "too new", greeting: "99.0.0; oldest=98.0.0", refusal: "older program to 98.0.0", requests: []string{greet, greet}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			requests := make(chan string, 10)
			c := clientOf(t, func(w http.ResponseWriter, r *http.Request) {
				if requests <- r.Method + " " + r.URL.Path; r.Header.Get(release.Header) != release.Greeting {
					t.Errorf("%s has no greeting", r.URL)
				}
				w.Header().Set(release.Header, tc.greeting)
				fmt.Fprint(w, "{}")
			})

			for range 2 {
				_, err := Do(t.Context(), c, calls.CheckPlan, calls.OfPlan{Plan: "shop"})
				refused := errors.Is(err, api.ErrConflict) && strings.Contains(err.Error(), tc.refusal)
				if (tc.refusal == "" && err != nil) || (tc.refusal != "" && !refused) {
					t.Errorf("%v, want %q", err, tc.refusal)
				}
			}

			var got []string
			for len(requests) > 0 {
				got = append(got, <-requests)
			}
			if !slices.Equal(got, tc.requests) {
				t.Errorf("the daemon got %q, want %q", got, tc.requests)
			}
		})
	}
}
