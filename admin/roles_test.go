package admin

import (
	"context"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
)

// For every route, a caller with a lower role is refused before anything is done, and one with the
// required role is admitted.
func TestEveryRouteForEveryRole(t *testing.T) {
	s, _ := start(t, newFake(), true)
	secrets := map[auth.Role]string{"": "", "wrong": "weir_WRONG"}
	for _, r := range auth.Roles {
		tok, err := s.guard.gate.AddToken("test", api.TokenCreate{Name: string(r), Role: string(r)})
		if err != nil {
			t.Fatal(err)
		}
		secrets[r] = tok.Secret
	}

	for _, r := range s.dispatcher.routes { // so that a new call needs no support in the fake
		r.serve = func(context.Context, any, func(api.Progress)) (any, error) { return nil, api.ErrUnsupported }
		r.write = func(http.ResponseWriter, *http.Request, any) error { return api.ErrUnsupported }
	}

	fill := regexp.MustCompile(`\{\w+\}`)
	for _, r := range calls.All() {
		if r.Method != http.MethodGet && auth.Role(r.Role) == auth.Viewer && !viewersChange[r.ID] {
			t.Errorf("%s %s changes something and is for viewers", r.Method, r.Path)
		}

		for have, secret := range secrets {
			req := httptest.NewRequest(r.Method, "http://127.0.0.1"+calls.Root+fill.ReplaceAllString(r.Path, "x"), strings.NewReader("not JSON"))
			if secret != "" {
				req.Header.Set("Authorization", "Bearer "+secret)
			}

			w := httptest.NewRecorder()
			s.Handler().ServeHTTP(w, req)

			want := 0
			if have.May(auth.Viewer) && !have.May(auth.Role(r.Role)) {
				want = http.StatusForbidden
			} else if !have.May(auth.Viewer) {
				want = http.StatusUnauthorized
			}

			if want != 0 && w.Code != want || want == 0 && (w.Code == http.StatusForbidden || w.Code == http.StatusUnauthorized) {
				t.Errorf("%s %s as %q: %d, want %d (0: let in); the route is for %s", r.Method, r.Path, have, w.Code, want, auth.Role(r.Role))
			}
		}
	}
}

// viewersChange are the calls with which viewers may change their own data.
var viewersChange = map[string]bool{"changePassword": true}
