package admin

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
)

// A caller who makes too many changes is refused and told when to retry; others are unaffected.
// Long entries are truncated and excess data is omitted, both visibly.
func TestAuditIsNotPushedAround(t *testing.T) {
	s, _ := start(t, newFake(), true)
	now := time.Now()
	s.audit.flood = newAuditLimits(func() time.Time { return now })

	as := func(name, via string) context.Context {
		return auth.With(t.Context(), auth.Caller{Name: name, Role: auth.Operator, Via: via})
	}

	for i := range changesBurst {
		if err := s.audit.checkRate(as("op", auth.ViaToken)); err != nil {
			t.Fatalf("change %d: %v", i, err)
		}
	}

	err := s.audit.checkRate(as("op", auth.ViaToken))
	w := httptest.NewRecorder()
	if refuse(w, err); !errors.Is(err, api.ErrTooMany) || w.Code != http.StatusTooManyRequests || w.Header().Get("Retry-After") != "1" {
		t.Errorf("one too many: %v, status %d, Retry-After %q", err, w.Code, w.Header().Get("Retry-After"))
	}

	for _, ctx := range []context.Context{as("op", auth.ViaSession), as("eve", auth.ViaToken), as("op", auth.ViaLocal)} {
		if err := s.audit.checkRate(ctx); err != nil {
			t.Errorf("%v is refused for what another has done: %v", auth.From(ctx), err)
		}
	}

	now = now.Add(time.Second)
	if err := s.audit.checkRate(as("op", auth.ViaToken)); err != nil {
		t.Errorf("a second later: %v", err)
	}

	r := httptest.NewRequest(http.MethodPost, "/api/v1/volumes?x="+strings.Repeat("ä", 20_000), nil)
	body := []byte(`{"name":"` + strings.Repeat("n", 8<<10) + `"}`)
	for range detailBurst/len(body) + 2 {
		s.audit.begin(as("op", auth.ViaToken), "createVolume", &request{http: r, Request: calls.Request{Body: body}}, nil)(http.StatusCreated, nil, nil)
	}

	list, _, _, err := s.audit.Query(audit.Filter{Action: "createVolume"}, 1)
	if err != nil || len(list) != 1 {
		t.Fatal(list, err)
	}
	if e := list[0]; len(e.Target) > 2*clipBytes || !strings.Contains(e.Target, "bytes)") || !strings.Contains(string(e.Request), "not kept") {
		t.Errorf("kept: target of %d bytes, request %.60s", len(e.Target), e.Request)
	}
}

// The first few failed logins are recorded in the audit log. The next entry says how many more were
// left out.
func TestRefusedLoginsAreKept(t *testing.T) {
	s, h := start(t, newFake(), true)
	now := time.Now()
	s.audit.flood = newAuditLimits(func() time.Time { return now })

	resp, err := http.PostForm(h.URL+"/login", url.Values{"name": {"trudy"}, "password": {"wrong"}})
	if err != nil {
		t.Fatal(err)
	}

	_ = resp.Body.Close()
	list, _, _, err := s.audit.Query(audit.Filter{Who: "trudy", Failed: true}, 10)
	if err != nil || len(list) != 1 || list[0].Status != http.StatusUnauthorized || list[0].Action != "login" {
		t.Errorf("a login that was refused: %+v, %v", list, err)
	}

	now = now.Add(time.Hour)
	r := httptest.NewRequest(http.MethodPost, "/login", nil)
	for range failedBurst + 7 {
		s.audit.recordLogin(r, "login", "mallory", api.ErrUnauthorized)
	}

	now = now.Add(time.Minute)
	s.audit.recordLogin(r, "login", "mallory", api.ErrUnauthorized)
	s.audit.recordLogin(r, "login", "ann", nil)

	list, _, _, err = s.audit.Query(audit.Filter{Action: "login"}, 1000)
	if err != nil || len(list) != failedBurst+3 {
		t.Fatalf("%d entries, %v", len(list), err)
	}
	if e := list[0]; e.Who != "ann" || e.Status != http.StatusSeeOther {
		t.Errorf("%+v", e)
	}
	if e := list[1]; e.Who != "mallory" || e.Status != http.StatusUnauthorized || !strings.Contains(e.Problem, "7 earlier") {
		t.Errorf("%+v", e)
	}
}
