package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/outcome"
)

// formClient makes calls as the console's forms do.
type formClient struct {
	t      *testing.T
	server *Server
	token  string
}

func newFormClient(t *testing.T, f *fake) formClient {
	s, _ := start(t, f, true)
	token, err := s.guard.gate.AddToken("test", api.TokenCreate{Name: "forms", Role: string(auth.Admin)})
	if err != nil {
		t.Fatal(err)
	}
	return formClient{t, s, token.Secret}
}

func (c formClient) submit(method, path, body string, confirmed bool) (response formResponse, status int) {
	c.t.Helper()
	req := httptest.NewRequest(method, "http://127.0.0.1"+calls.Root+path, strings.NewReader(body))
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Accept", formMediaType)
	if confirmed {
		req.Header.Set(confirmedHeader, "yes")
	}

	w := httptest.NewRecorder()
	c.server.Handler().ServeHTTP(w, req)
	if err := json.Unmarshal(w.Body.Bytes(), &response); err != nil {
		c.t.Fatalf("%s %s: %v: %s", method, path, err, w.Body)
	}
	return response, w.Code
}

func TestFormLearnsThatNothingHasChanged(t *testing.T) {
	f := newFake()
	f.volumes["v"] = api.Volume{Name: "v", ID: "1", Size: 4096}
	c := newFormClient(t, f)

	for _, want := range []outcome.Mark{outcome.OK, outcome.Unchanged} {
		if r, _ := c.submit(http.MethodPatch, "/volumes/v", `{"size":8192}`, false); r.Outcome.Mark != want || r.Result == nil {
			t.Errorf("%+v, want %s", r, want)
		}
	}
}

func TestFailedCallOfAFormHasNoOutcome(t *testing.T) {
	c := newFormClient(t, newFake())
	for _, r := range c.server.dispatcher.routes {
		r.serve = func(context.Context, any, func(api.Progress)) (any, error) { return nil, api.ErrConflict }
	}

	for _, call := range calls.All() {
		if !call.Changes() || call.Bytes {
			continue
		}

		path := strings.TrimPrefix(call.PathWith(func(string) string { return "x" }), calls.Root)
		if r, status := c.submit(call.Method, path, "{}", true); status < 400 || r != (formResponse{}) {
			t.Errorf("%s: %d, %+v", call.ID, status, r)
		}
	}
}

func TestFormAsksBeforeWritesAreDiscarded(t *testing.T) {
	f := newFake()
	f.clones["used"] = api.Clone{Name: "used", Volumes: []api.CloneVolume{{Export: "v@used", OwnBytes: 8 << 20}}}
	f.clones["unused"] = api.Clone{Name: "unused", Volumes: []api.CloneVolume{{Export: "v@unused"}}}
	c := newFormClient(t, f)

	r, _ := c.submit(http.MethodDelete, "/clones/used?force=true", "", false)
	if r.Question == nil || !strings.Contains(r.Question.Effects[0], "v@used, which stores 8.0 MiB") || len(f.clones) != 2 {
		t.Fatalf("%+v, and %d clones are left", r, len(f.clones))
	}

	for name, confirmed := range map[string]bool{"used": true, "unused": false} {
		r, _ := c.submit(http.MethodDelete, "/clones/"+name+"?force=true", "", confirmed)
		if _, left := f.clones[name]; left || r.Outcome.Mark != outcome.OK {
			t.Errorf("%s: %+v", name, r)
		}
	}
}
