package appliance

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
)

// While applications are quiesced for one snapshot, no other snapshot may freeze them or, above
// all, thaw them.
func TestOneRestAtATime(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 4 << 20, BlockSize: 4096}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	hooks, dir := filepath.Join(c.Data, "hooks"), t.TempDir()
	if err := os.MkdirAll(hooks, 0o700); err != nil {
		t.Fatal(err)
	}

	begun, goOn, log := filepath.Join(dir, "begun"), filepath.Join(dir, "go-on"), filepath.Join(dir, "log")
	for _, fifo := range []string{begun, goOn} {
		if err := unix.Mkfifo(fifo, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	note := "#!/bin/sh\necho $WEIR_HOOK $WEIR_POINT >> " + log + "\n"
	for name, text := range map[string]string{group.HookFreeze: note + "echo > " + begun + "\ncat " + goOn + "\n", group.HookThaw: note} {
		if err := os.WriteFile(filepath.Join(hooks, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	first := make(chan error, 1)
	go func() {
		_, err := s.points.ConsistentSnapshot(t.Context(), api.DefaultGroup, "first")
		first <- err
	}()

	if _, err := os.ReadFile(begun); err != nil {
		t.Fatal(err)
	}
	if _, err := s.points.ConsistentSnapshot(t.Context(), api.DefaultGroup, "second"); !errors.Is(err, api.ErrConflict) {
		t.Errorf("a second one: %v", err)
	}
	if err := os.WriteFile(goOn, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := <-first; err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(log); err != nil || string(got) != "freeze first\nthaw first\n" {
		t.Errorf("%q, %v", got, err)
	}
}
