package appliance

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/tests/testenv"
)

// A group that was cut over is healthy, but has an alert until it is marked as needing no
// protection. From then on it is no problem, also after a restart, and it can still be taken back.
func TestMovedIsNoTrouble(t *testing.T) {
	s, c := startToMove(t)
	if _, err := s.migrations.Cutover(t.Context(), api.DefaultGroup, func(api.Progress) {}); err != nil {
		t.Fatal(err)
	}

	testenv.Until(t, "the group is unprotected, and the status is ok", func() bool {
		s.alerting.Evaluate(time.Now())
		st := s.overview.Status()
		return st.Groups[0].Recovery.Rule == api.RuleUnprotected && st.Health.State == api.HealthOK
	})

	s.alerting.Evaluate(time.Now().Add(time.Hour))
	if alerts := s.overview.Status().Alerts; len(alerts) != 1 || alerts[0].Rule != api.RuleUnprotected {
		t.Errorf("the alerts after the move: %+v", alerts)
	}

	if _, err := s.groupControl.ChangeGroup(t.Context(), api.DefaultGroup, api.GroupChange{Standby: &api.StandbyPolicy{Mode: api.StandbyNone}}); err != nil {
		t.Fatal(err)
	}

	quiet := func() {
		t.Helper()
		s.alerting.Evaluate(time.Now().Add(2 * time.Hour))
		s.alerting.Evaluate(time.Now().Add(3 * time.Hour))
		testenv.Until(t, "a cluster that answers", func() bool { return s.overview.Status().Cluster != nil })
		st := s.overview.Status()
		if g := st.Groups[0]; !g.Moved || st.Health.State != api.HealthOK || len(st.Alerts) > 0 {
			t.Errorf("after the move: %+v, %+v, %+v", g, st.Health, st.Alerts)
		}
	}

	quiet()
	stop(t, s)
	s = start(t, api.RoleAll, c)
	defer stop(t, s)

	quiet()
	m, err := s.migrations.Cutover(t.Context(), api.DefaultGroup, func(api.Progress) {})
	if err != nil || m.State != "done" || !m.Elsewhere.Local {
		t.Errorf("the repeated cutover: %+v, %v", m, err)
	}

	if err := s.main().ConfiguredDisks.Wait(t.Context(), "v", func(api.Progress) {}); err != nil {
		t.Fatal(err)
	}
	if disks, err := s.standbyDisks.Disks(t.Context()); err != nil || len(disks) > 0 {
		t.Errorf("the disk that the server runs on follows again: %+v, %v", disks, err)
	}
	if err := s.main().CheckDecision(api.GroupAct{Act: api.ActTakeover}); err != nil {
		t.Errorf("taking it back is refused: %v", err)
	}
}

// startToMove starts a system whose group can be cut over.
func startToMove(t *testing.T) (*System, config.Config) {
	t.Helper()
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 4096}}
	c.Disks = []config.Disk{{Volume: "v", Kind: "raw", Place: filepath.Join(t.TempDir(), "disk")}}
	s := start(t, api.RoleAll, c)
	put(t, s, "v", make([]byte, 4096), 0)

	testenv.Until(t, "a clean disk", func() bool {
		disks := s.overview.Status().Disks
		return len(disks) == 1 && disks[0].State == "clean" && !disks[0].Behind
	})

	if _, err := s.migrations.StartMigration(t.Context(), api.DefaultGroup, api.MigrationStart{}); err != nil {
		t.Fatal(err)
	}
	return s, c
}

// A cutover that stops after its point of no return is reported as a fault, because an operator
// must finish it. It is no fault while it runs, or after a later process has finished it.
func TestStoppedMoveIsTrouble(t *testing.T) {
	s, c := startToMove(t)
	started := make(chan bool, 1)

	hook := func(text string) {
		t.Helper()
		path := s.main().Hooks.Path(group.HookStart)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte("#!/bin/sh\n"+text+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	cut := func(s *System) error {
		_, err := s.migrations.Cutover(t.Context(), api.DefaultGroup, func(p api.Progress) {
			if p.What == string(migrate.Start) {
				started <- s.overview.Status().Groups[0].Moved
			}
		})
		return err
	}

	hook("exit 1")
	if err := cut(s); err == nil {
		t.Fatal("a hook that fails was not told of")
	}
	if !<-started {
		t.Error("a cutover that has passed its fence is reported as a problem while it is still running")
	}

	trouble := func(when string) {
		t.Helper()
		if st := s.overview.Status(); st.Groups[0].Moved || st.Health.State == api.HealthOK {
			t.Errorf("%s: %+v, %+v", when, st.Groups[0], st.Health)
		}
	}

	trouble("it has stopped")
	stop(t, s)
	c.Disks = nil
	s = start(t, api.RoleAll, c)
	defer stop(t, s)

	trouble("it has stopped, and the process was restarted")
	hook("exit 0")
	if err := cut(s); err != nil {
		t.Fatal(err)
	}
	if st := s.overview.Status(); !st.Groups[0].Moved || st.Groups[0].Health.State != api.HealthOK {
		t.Errorf("it was finished: %+v, %+v", st.Groups[0], st.Health)
	}
}
