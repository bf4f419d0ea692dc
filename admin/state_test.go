package admin

import (
	"testing"

	"github.com/weirstor/weir/admin/calls"
)

// TestLockName: one thing has one lock, however it is called; two things have two.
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
