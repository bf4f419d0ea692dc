package admin

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/admin/calls"
)

// A resource has the same lock by name and by ID, and different resources have different locks.
func TestLockName(t *testing.T) {
	f := newFake()
	s, h := start(t, f, true)
	for _, name := range []string{"v", "w"} {
		if resp, text := call(t, h, "POST", "/volumes", `{"name":"`+name+`","size":1048576}`); resp.StatusCode != 201 {
			t.Fatal(text)
		}
	}

	vols := f.Status().Volumes
	name := func(c *calls.Spec, params map[string]string) string {
		return s.dispatcher.routes.resource(t.Context(), c, params)
	}

	v := name(calls.ResizeVolume.Spec, map[string]string{"volume": vols[0].Name})
	if got := name(calls.ResizeVolume.Spec, map[string]string{"volume": vols[0].ID}); got != v {
		t.Errorf("by ID %s, by name %s", got, v)
	}
	if got := name(calls.ResizeVolume.Spec, map[string]string{"volume": vols[1].Name}); got == v {
		t.Errorf("two volumes share %s", got)
	}
	if got := name(calls.ResizeVolume.Spec, map[string]string{"volume": "%2e" + vols[0].Name}); got == v {
		t.Errorf("another name is taken for %s", got)
	}
	if got := name(calls.SetAccess.Spec, map[string]string{"volume": vols[0].Name}); got == v {
		t.Error("a part of it shares its lock")
	}
	if a, b := name(calls.SetGroupMode.Spec, map[string]string{"group": "main"}), name(calls.SetGroupMode.Spec, map[string]string{"group": "g1"}); a != b {
		t.Errorf("a group by name %s, by ID %s", a, b)
	}
}

// A call that declares a state supports If-Match, and its audit entry has the state before and
// after.
func TestDeclaredStates(t *testing.T) {
	s, h := start(t, newFake(), true)
	for path, body := range map[string]string{"/groups/main/quota": `{"quota_bytes":4096}`, "/cluster/autopilot": `{"cleanup":true,"grace_seconds":4096,"keep":0}`} {
		resp, _ := call(t, h, "GET", path, "")
		tag := resp.Header.Get("ETag")
		for _, want := range []int{200, 412} {
			if resp, text := call(t, h, "PUT", path, body, "If-Match", tag); resp.StatusCode != want {
				t.Fatalf("%s: %d %s, want %d", path, resp.StatusCode, text, want)
			}
		}

		l, err := s.audit.page(audit.Filter{Target: path}, 2)
		if err != nil || len(l.Items) != 2 {
			t.Fatal(l, err)
		}
		if e := l.Items[1]; len(e.Before) == 0 || strings.Contains(string(e.Before), "4096") || !strings.Contains(string(e.After), "4096") {
			t.Errorf("%s: before %s, after %s", path, e.Before, e.After)
		}
	}

	if n := len(s.dispatcher.turns.byName); n != 0 {
		t.Errorf("%d turns are left over", n)
	}
	if _, err := newRouteTable(slices.Collect(maps.Values(s.dispatcher.routes))[1:]); err == nil {
		t.Error("a call without a route is not missed")
	}
}
