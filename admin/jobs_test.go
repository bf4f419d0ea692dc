package admin

import (
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

//weir:race
func TestJobs(t *testing.T) {
	f := newFake()
	s, h := start(t, f, true)
	c, ctx := connect(t, h, testToken), t.Context()
	j, err := c.Background(ctx, "verify", "", url.Values{"volume": {"v"}})
	if err != nil || j.Kind != "verify" || j.Title != "verify, volume v" || j.By != "local" {
		t.Fatalf("%+v, %v", j, err)
	}
	if j, err = c.WaitJob(ctx, j.ID, nil); err != nil || j.State != api.JobDone || !strings.Contains(string(j.Result), `"equal":true`) {
		t.Errorf("%+v, %v", j, err)
	}
	if j, err = c.Background(ctx, "verify", "", url.Values{"volume": {"broken"}}); err != nil {
		t.Fatal(err)
	}
	if j, err = c.WaitJob(ctx, j.ID, nil); err != nil || j.State != api.JobFailed || j.Problem == nil {
		t.Errorf("%+v, %v", j, err)
	}
	if _, err := c.Job(ctx, "99"); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("unknown job: %v", err)
	}
	if _, err := c.WaitJob(ctx, "99", nil); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("unknown job: %v", err)
	}
	if list, err := c.Jobs(ctx); err != nil || len(list) != 2 || list[0].ID != j.ID || list[0].Log != nil {
		t.Errorf("%+v, %v", list, err)
	}

	f.mu.Lock()
	f.volumes["a"] = api.Volume{Name: "a", FirstSync: &api.FirstSync{TotalBytes: 10, LeftBytes: 4}}
	f.mu.Unlock()

	s.status.invalidate()
	if j, err := c.Job(ctx, "first-sync-a"); err != nil || j.Progress.Done != 6 || !j.Fixed {
		t.Errorf("%+v, %v", j, err)
	}
	if _, err := c.CancelJob(ctx, "first-sync-a"); !errors.Is(err, api.ErrConflict) {
		t.Errorf("cancel of a first sync: %v", err)
	}
}

// A background job outlives its request and can be cancelled.
//
//weir:race
func TestCancelledJob(t *testing.T) {
	f := newFake()
	f.block = make(chan struct{})
	_, h := start(t, f, true)
	c, ctx := connect(t, h, testToken), t.Context()
	if _, err := c.CreateVolume(ctx, api.VolumeCreate{Name: "v", Size: 1 << 20}); err != nil {
		t.Fatal(err)
	}

	r := asking(t, http.MethodPost, h.URL+"/api/v1/volumes/v/wait", nil)
	r.Header.Set("Prefer", "handling=lenient, Respond-Async; wait=10")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}

	resp.Body.Close()
	at := resp.Header.Get("Location")
	if resp.StatusCode != http.StatusAccepted || at != "/api/v1/jobs/1" || resp.Header.Get("Preference-Applied") != "respond-async" {
		t.Fatalf("%d %v", resp.StatusCode, resp.Header)
	}

	seen := 0
	j, err := c.WaitJob(ctx, "1", func(j api.Job) {
		if seen++; seen == 1 {
			if _, err := c.CancelJob(ctx, j.ID); err != nil {
				t.Error(err)
			}
		}
	})
	if err != nil || j.State != api.JobCancelled {
		t.Errorf("%+v, %v", j, err)
	}
}

// Waiting jobs keep out further jobs, but not an admin's failover or revert.
func TestRecoveryJobsPassTheLimit(t *testing.T) {
	f := newFake()
	f.block = make(chan struct{})
	_, h := start(t, f, true)
	c, ctx := connect(t, h, testToken), t.Context()
	if _, err := c.CreateVolume(ctx, api.VolumeCreate{Name: "v", Size: 1 << 20}); err != nil {
		t.Fatal(err)
	}

	startJob := func(path, body string) int {
		resp, _ := call(t, h, http.MethodPost, path, body, "Prefer", "respond-async")
		return resp.StatusCode
	}

	status := http.StatusAccepted
	for i := 0; i < 100 && status == http.StatusAccepted; i++ {
		status = startJob("/volumes/v/wait", "")
	}
	if status != http.StatusTooManyRequests {
		t.Fatalf("the waiting jobs have no limit: status %d", status)
	}

	for path, body := range map[string]string{
		"/failovers?group=gw1/main": "",
		"/groups/main/revert":       `{"volume":"v","point":"1"}`,
	} {
		if status := startJob(path, body); status != http.StatusAccepted {
			t.Errorf("%s: status %d", path, status)
		}
	}
}
