package appliance

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/tests/testenv"
)

// hook installs a shell script as a hook.
func hook(t *testing.T, dir, name, script string) {
	t.Helper()
	path := filepath.Join(dir, "hooks", name)
	err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("#!/bin/sh\nset -eu\n"+script+"\n"), 0o700))
	if err != nil {
		t.Fatal(err)
	}
}

// await waits until a file exists.
func await(t *testing.T, path string) {
	t.Helper()
	testenv.Eventually(t, "the file exists", func() error {
		_, err := os.Stat(path)
		return err
	})
}

// owesNothing waits until no thaw or resume hook is pending.
func owesNothing(t *testing.T, s *System) {
	t.Helper()
	if err := s.main().Hooks.Quiesce(t.Context()); err != nil { // there is no such hook, but it waits for the pending ones
		t.Fatal(err)
	}
	if owed := s.main().Record.Get().Owed; len(owed) > 0 {
		t.Errorf("hooks %v are owed", owed)
	}
}

// A failed thaw is retried until it succeeds, and nothing is frozen unless it can be thawed.
func TestThawOwed(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 4096}}
	s := start(t, api.RoleAll, c)
	frozen, thawed := filepath.Join(t.TempDir(), "frozen"), filepath.Join(t.TempDir(), "thawed")
	hook(t, c.Data, group.HookFreeze, "touch "+frozen)

	if _, err := s.points.ConsistentSnapshot(t.Context(), api.DefaultGroup, "one"); !errors.Is(err, api.ErrConflict) {
		t.Errorf("without a hook that thaws: %v", err)
	}
	if _, err := os.Stat(frozen); err == nil {
		t.Error("it was frozen without a hook that thaws")
	}

	hook(t, c.Data, group.HookThaw, "exit 1")
	if _, err := s.points.ConsistentSnapshot(t.Context(), api.DefaultGroup, "one"); err == nil {
		t.Error("a thaw that fails is no error")
	}

	await(t, frozen)
	stop(t, s)
	hook(t, c.Data, group.HookThaw, "touch "+thawed)
	s = start(t, api.RoleAll, c)
	await(t, thawed)
	owesNothing(t, s)

	if _, err := s.points.ConsistentSnapshot(t.Context(), api.DefaultGroup, "two"); err != nil {
		t.Error(err)
	}

	owesNothing(t, s)

	err := s.main().WhileFrozen(t.Context(), "other", func() error {
		_, err := s.points.ConsistentSnapshot(t.Context(), api.DefaultGroup, "three")
		return err
	})
	if !errors.Is(err, api.ErrConflict) {
		t.Errorf("while another one is being made: %v", err)
	}

	stop(t, s)
}

// No process of a cancelled freeze keeps running after the thaw.
func TestFreezeGivenUp(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 4096}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	dir := t.TempDir()
	lock, begun, thawed := filepath.Join(dir, "lock"), filepath.Join(dir, "begun"), filepath.Join(dir, "thawed")
	hook(t, c.Data, group.HookFreeze, "exec 9>"+lock+"; flock 9; touch "+begun+"; sleep 600; true")
	hook(t, c.Data, group.HookThaw, "touch "+thawed)

	ctx, cancel := context.WithCancel(t.Context())
	made := make(chan error, 1)
	go func() {
		_, err := s.points.ConsistentSnapshot(ctx, api.DefaultGroup, "one")
		made <- err
	}()

	await(t, begun)
	cancel()
	if err := <-made; err == nil {
		t.Error("a freeze that was given up made a point")
	}

	await(t, thawed)
	owesNothing(t, s)
	f, err := os.OpenFile(lock, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	testenv.Eventually(t, "the process that the hook started has ended", func() error {
		return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	})
}

// Applications quiesced by an interrupted cutover are resumed.
func TestCutOffResumes(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 4096}}
	s := start(t, api.RoleAll, c)

	if err := migrate.NewStore(durable.Files{}, c.Data).Save(&migrate.Migration{ID: "00000000-0000-4000-8000-000000000001", State: migrate.Cutting}); err != nil {
		t.Fatal(err)
	}

	stop(t, s)
	resumed := filepath.Join(t.TempDir(), "resumed")
	hook(t, c.Data, group.HookResume, "touch "+resumed)
	s = start(t, api.RoleAll, c)
	defer stop(t, s)

	await(t, resumed)
	owesNothing(t, s)
}
