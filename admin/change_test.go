package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// call makes a request with the local token. headers are name and value pairs.
func call(t *testing.T, h *httptest.Server, method, path, body string, headers ...string) (*http.Response, string) {
	t.Helper()
	r := asking(t, method, h.URL+calls.Root+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")

	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}

	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(b)
}

func TestETags(t *testing.T) {
	_, h := start(t, newFake(), true)
	call(t, h, "POST", "/volumes", `{"name":"v","size":1048576}`)
	resp, _ := call(t, h, "GET", "/volumes/v", "")
	first := resp.Header.Get("ETag")
	if first == "" {
		t.Fatal("no ETag")
	}

	for i, tc := range []struct {
		match string
		size  int
		want  int
	}{
		{`"other"`, 2 << 20, 412}, {first, 2 << 20, 200}, {first, 3 << 20, 412}, {"*", 3 << 20, 200}, {`"other", *`, 4 << 20, 200},
	} {
		resp, body := call(t, h, "PATCH", "/volumes/v", fmt.Sprintf(`{"size":%d}`, tc.size), "If-Match", tc.match)
		if resp.StatusCode != tc.want || resp.StatusCode == 200 && resp.Header.Get("ETag") == first {
			t.Errorf("change %d with %s: %d, ETag %s: %s", i, tc.match, resp.StatusCode, resp.Header.Get("ETag"), body)
		}
	}

	if resp, _ := call(t, h, "PATCH", "/volumes/none", `{"size":1}`, "If-Match", "*"); resp.StatusCode != 412 {
		t.Errorf("change of what is not there: %d", resp.StatusCode)
	}
	if resp, _ := call(t, h, "POST", "/volumes", `{"name":"w","size":1048576}`, "If-Match", "*"); resp.StatusCode != 400 {
		t.Errorf("a call without ETag: %d", resp.StatusCode)
	}
	if resp, _ := call(t, h, "DELETE", "/volumes/v", "", "If-Match", first); resp.StatusCode != 412 {
		t.Errorf("delete of what has changed: %d", resp.StatusCode)
	}
	if resp, _ := call(t, h, "PUT", "/volumes/v/access", `{"hosts":[],"initiators":[],"users":[],"tls":[],"read_only":true,"sharing":false,"revision":0}`); resp.Header.Get("ETag") == "" {
		t.Errorf("no ETag after a change: %d", resp.StatusCode)
	}
}

// lookupCounter counts the lookups of points, each of which takes a gateway a round trip.
type lookupCounter struct {
	*fake
	lookups atomic.Int32
}

func (c *lookupCounter) Snapshot(ctx context.Context, group, point string) (api.Snapshot, error) {
	c.lookups.Add(1)
	return c.fake.Snapshot(ctx, group, point)
}

func TestETagNeedsNoSecondRead(t *testing.T) {
	const path = "/groups/main/snapshots/noon"
	counter := &lookupCounter{fake: newFake()}
	counter.snaps = []api.Snapshot{{Group: "main", Name: "noon", KeptBy: "name"}}
	_, h := start(t, counter, true)

	resp, _ := call(t, h, "GET", path, "")
	if n := counter.lookups.Load(); n != 1 {
		t.Errorf("the point was looked up %d times, want once", n)
	}

	if resp, body := call(t, h, "DELETE", path, "", "If-Match", resp.Header.Get("ETag")); resp.StatusCode != 204 {
		t.Errorf("a deletion with that ETag: %d %s", resp.StatusCode, body)
	}
}

//weir:race
func TestIdempotencyKeys(t *testing.T) {
	f := newFake()
	_, h := start(t, f, true)
	const body = `{"name":"v","size":1048576}`
	first, text := call(t, h, "POST", "/volumes", body, "Idempotency-Key", "k1")
	if first.StatusCode != 201 {
		t.Fatalf("%d %s", first.StatusCode, text)
	}

	for name, tc := range map[string]struct {
		body, key string
		want      int
		replayed  string
	}{
		"again":           {body, "k1", 201, "true"},
		"other body":      {`{"name":"w","size":1048576}`, "k1", 422, ""},
		"without key":     {body, "", 409, ""},
		"another key":     {body, "k2", 409, ""},
		"failure is free": {body, "k2", 409, ""},
		"bad key":         {body, strings.Repeat("x", 256), 400, ""},
	} {
		headers := []string{"Idempotency-Key", tc.key}
		if tc.key == "" {
			headers = nil
		}
		resp, got := call(t, h, "POST", "/volumes", tc.body, headers...)
		if resp.StatusCode != tc.want || resp.Header.Get("Idempotent-Replayed") != tc.replayed || tc.want == 201 && got != text {
			t.Errorf("%s: %d %s", name, resp.StatusCode, got)
		}
	}

	a, _ := call(t, h, "POST", "/verify", "", "Idempotency-Key", "k1", "Prefer", "respond-async")
	if a.StatusCode != 422 {
		t.Errorf("another path: %d", a.StatusCode)
	}

	a, one := call(t, h, "POST", "/verify", "", "Idempotency-Key", "k3", "Prefer", "respond-async")
	b, two := call(t, h, "POST", "/verify", "", "Idempotency-Key", "k3", "Prefer", "respond-async")
	if a.StatusCode != 202 || one != two || a.Header.Get("Location") != b.Header.Get("Location") {
		t.Errorf("a job: %d %s, then %d %s", a.StatusCode, one, b.StatusCode, two)
	}
}

func TestAuditOfChanges(t *testing.T) {
	s, h := start(t, newFake(), true)
	c, ctx := connect(t, h, testToken), t.Context()
	call(t, h, "POST", "/volumes", `{"name":"v","size":1048576}`)
	call(t, h, "PATCH", "/volumes/v", `{"size":2097152}`)
	call(t, h, "DELETE", "/volumes/none?drop=true", "")
	call(t, h, "POST", "/users", `{"name":"eve","role":"viewer","password":"correct horse battery"}`)
	call(t, h, "POST", "/tokens", `{"name":"ci","role":"viewer"}`)
	call(t, h, "POST", "/verify?volume=broken", "", "Accept", "text/event-stream")
	call(t, h, "GET", "/volumes", "")

	list, err := c.Audit(ctx, nil, 10)
	if err != nil || len(list) != 6 {
		t.Fatalf("%+v, %v", list, err)
	}

	for i, want := range []struct {
		action, target, before, after string
		status                        int
	}{
		{"verify", "/api/v1/verify?volume=broken", "", "", 500},
		{"createToken", "/api/v1/tokens", "", `"secret":"(hidden)"`, 201},
		{"createUser", "/api/v1/users", "", `"name":"eve"`, 201},
		{"deleteVolume", "/api/v1/volumes/none?drop=true", "", "", 404},
		{"resizeVolume", "/api/v1/volumes/v", `"size":1048576`, `"size":2097152`, 200},
		{"createVolume", "/api/v1/volumes", "", `"name":"v"`, 201},
	} {
		e := list[i]
		if e.Action != want.action || e.Target != want.target || e.Status != want.status || e.Who != "local" || e.Via != "local" || e.From != "127.0.0.1" ||
			!strings.Contains(string(e.Before), want.before) || !strings.Contains(string(e.After), want.after) || (want.before == "") != (e.Before == nil) || e.Ended.IsZero() {
			t.Errorf("%+v, before %s, after %s; want %+v", e, e.Before, e.After, want)
		}
	}

	if b, err := json.Marshal(list); err != nil || strings.Contains(string(b), "horse") || strings.Contains(string(b), `"secret":"weir_`) {
		t.Errorf("a secret in %s, %v", b, err)
	}

	for q, want := range map[string]int{
		"action=createUser":          1,
		"failed=true":                2,
		"who=adam":                   0,
		"target=volumes":             3,
		"limit=2":                    2,
		"since=2100-01-01T00:00:00Z": 0,
	} {
		v, err := url.ParseQuery(q)
		if err != nil {
			t.Fatal(err)
		}
		resp, text := call(t, h, "GET", "/audit?"+v.Encode(), "")
		var l api.AuditList
		if err := json.Unmarshal([]byte(text), &l); err != nil || resp.StatusCode != 200 || len(l.Items) != want || (q == "limit=2") != (l.Next == "5") {
			t.Errorf("%s: %d entries, next %q, %v", q, len(l.Items), l.Next, err)
		}
	}

	for _, q := range []string{"limit=0", "limit=x", "cursor=x", "cursor=0", "since=yesterday", "failed=perhaps"} {
		if resp, _ := call(t, h, "GET", "/audit?"+q, ""); resp.StatusCode != 400 {
			t.Errorf("%s: %d", q, resp.StatusCode)
		}
	}

	if err := s.jobs.Close(); err != nil {
		t.Error(err)
	}
}

// If the audit log cannot be written, operators can still make changes, and an event reports the
// failure.
func TestAuditThatCanNotBeWritten(t *testing.T) {
	dir := t.TempDir()
	s, h := startIn(t, dir, newFake(), true)
	if err := s.audit.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(dir, "audit")); err != nil {
		t.Fatal(err)
	}
	if resp, text := call(t, h, "POST", "/volumes", `{"name":"v","size":1048576}`); resp.StatusCode != 201 {
		t.Errorf("%d %s", resp.StatusCode, text)
	}
	if e := s.audit.eventLog.Since(0); len(e) == 0 || e[len(e)-1].Kind != "audit.failed" {
		t.Errorf("events %+v", e)
	}
}

func TestPages(t *testing.T) {
	f := newFake()
	_, h := start(t, f, true)
	c, ctx := connect(t, h, testToken), t.Context()

	for n := range 2500 {
		f.snaps = append(f.snaps, api.Snapshot{Group: "main", Number: uint64(5000 - 2*n), KeptBy: "rule"})
	}

	all, err := c.Snapshots(ctx, "main")
	if err != nil || len(all) != 2500 || all[2499].Number != 2 {
		t.Errorf("%d snapshots, %v", len(all), err)
	}

	var l api.SnapshotList
	_, text := call(t, h, "GET", "/groups/main/snapshots?limit=3&cursor=4995", "")
	if err := json.Unmarshal([]byte(text), &l); err != nil || len(l.Items) != 3 || l.Items[0].Number != 4994 || l.Next != "4990" {
		t.Errorf("%s, %v", text, err)
	}

	for _, q := range []string{"/sessions?limit=1", "/jobs?limit=1", "/events?limit=1&cursor=7"} {
		if resp, text := call(t, h, "GET", q, ""); resp.StatusCode != 200 {
			t.Errorf("%s: %d %s", q, resp.StatusCode, text)
		}
	}

	for _, q := range []string{"/groups/main/snapshots?limit=0", "/groups/main/snapshots?cursor=x", "/groups/main/snapshots?limit=1001", "/sessions?limit=-1"} {
		if resp, text := call(t, h, "GET", q, ""); resp.StatusCode != 400 {
			t.Errorf("%s: %d %s", q, resp.StatusCode, text)
		}
	}

	if _, err := c.Audit(ctx, url.Values{"since": {"x"}}, 1); !errors.Is(err, api.ErrInvalid) {
		t.Errorf("%v", err)
	}
}
