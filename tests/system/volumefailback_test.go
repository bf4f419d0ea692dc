package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	nbdclient "github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// servedSites has the volumes v and w at home, with standby disks. v is an adopted image.
type servedSites struct {
	*site
	t       *testing.T
	ctx     context.Context
	standby *harness.Daemon
	image   string
	model   map[string][]byte
	writes  uint64
}

func startServedSites(t *testing.T) *servedSites {
	ctx := testContext(t, 15*time.Minute)
	s := &servedSites{
		site:  startSite(t, ctx),
		t:     t,
		ctx:   ctx,
		model: map[string][]byte{"v": pattern(1, 4<<20), "w": make([]byte, 1<<20)},
	}

	s.standby = s.startGateway(t, ctx, "gw2")
	s.image = filepath.Join(s.dir, "adopted.img")
	s.must(os.WriteFile(s.image, s.model["v"], 0o600))
	s.weir(s.gateway, "volume", "create", "v", "--adopt", s.image)
	s.weir(s.gateway, "volume", "create", "w", "1M")
	s.change(s.gateway, "w", 0)

	for name := range s.model {
		s.weir(s.gateway, "disk", "add", name, "raw", s.disk(name), "--node", "p1")
	}

	waitDisks(t, ctx, s.gateway, "v", "w")
	return s
}

func (s *servedSites) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *servedSites) weir(d *harness.Daemon, args ...string) string {
	s.t.Helper()
	out := weir(s.t, s.ctx, d, args...)
	testenv.Progress(s.t, "weir %s\n%s", strings.Join(args, " "), out)
	return out
}

func (s *servedSites) disk(volume string) string { return filepath.Join(s.dir, volume+".raw") }

// change writes 64 KiB to a volume and to the model.
func (s *servedSites) change(d *harness.Daemon, volume string, off int64) {
	s.t.Helper()
	s.writes++
	p, c := pattern(100+s.writes, 64<<10), dialNBD(s.t, d, volume)
	s.must(errors.Join(c.WriteAt(p, off, true), c.Close()))
	copy(s.model[volume][off:], p)
}

func (s *servedSites) restart(d **harness.Daemon) {
	s.must((*d).Kill())
	*d = start(s.t, s.ctx, (*d).Spec)
	s.forgetHosts(*d)
}

// forgetHosts is needed because a kill may precede the record of a logout.
func (s *servedSites) forgetHosts(d *harness.Daemon) {
	for name := range s.model {
		_, _ = harness.Run(s.ctx, weirBinary, "session", "forget", name, "--admin", d.Addresses.Admin) // d need not have the volume
	}
}

// failOver loses an unsent write at home, and lets gw2 serve the standby disks as its group main.
// It returns the content of v at home.
func (s *servedSites) failOver() (outdated []byte) {
	sent := bytes.Clone(s.model["v"])
	s.must(s.provider.Kill())
	s.change(s.gateway, "v", 3<<20)
	outdated, s.model["v"] = s.model["v"], sent
	s.must(s.gateway.Kill())
	s.provider = start(s.t, s.ctx, s.provider.Spec)
	s.weir(s.provider, "failover", "gw1/main", "--force")
	s.weir(s.provider, "group", "grant", "gw1/main", "--to", "gw2")

	restore := []string{"group", "restore", "--from", "gw1/main"}
	for name := range s.model {
		restore = append(restore, "--disk", name+"="+s.disk(name))
	}

	s.weir(s.standby, restore...)
	s.gateway = start(s.t, s.ctx, s.gateway.Spec)
	awaitOutdated(s.t, s.gateway, "v")
	s.forgetHosts(s.gateway)
	s.change(s.standby, "v", 1<<20)
	s.weir(s.standby, "wait", "v")
	return outdated
}

func (s *servedSites) hold() {
	s.weir(s.provider, "failback", "v", "--hold")
	s.weir(s.gateway, "failback", "v", "--yes")
}

// proceed ends the hold, and does not wait.
func (s *servedSites) proceed() {
	in := calls.With[api.FailbackRequest]{Body: api.FailbackRequest{FailbackScope: api.FailbackScope{Machine: "v"}}}
	_, err := client.Do(s.ctx, s.provider.Client, calls.RequestFailback, in)
	s.must(err)
}

func (s *servedSites) await(what string, reached func(api.FailbackRun) bool) (run api.FailbackRun) {
	s.t.Helper()
	testenv.Eventually(s.t, what, func() error {
		list, err := client.Do(s.ctx, s.provider.Client, calls.ListFailbackRuns, calls.None{})
		if err != nil {
			return err
		}
		if run = list.Items[0]; !reached(run) {
			return fmt.Errorf("%+v", run)
		}
		return nil
	})

	testenv.Progress(s.t, "%s", what)
	return run
}

func (s *servedSites) awaitStage(stage string) api.FailbackRun {
	s.t.Helper()
	return s.await("the stage is "+stage, func(r api.FailbackRun) bool { return r.Stage == stage })
}

func (s *servedSites) awaitHostNamed(gateway string) {
	s.t.Helper()
	s.await("the host at "+gateway+" is named", func(r api.FailbackRun) bool {
		return strings.Contains(r.Machines[0].Error, gateway+": ") && strings.Contains(r.Machines[0].Error, "volume v is attached by")
	})
}

func (s *servedSites) expectFile(path string, want []byte) {
	s.t.Helper()
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		s.t.Fatalf("%s has the wrong content: %v", path, err)
	}
}

// expectHome requires the model's content in the volumes and on their standby disks, and that
// nothing is left behind.
func (s *servedSites) expectHome() {
	s.t.Helper()
	for name, want := range s.model {
		s.change(s.gateway, name, 128<<10)
		waitDisks(s.t, s.ctx, s.gateway, name)
		s.expectFile(s.disk(name), want)
		sameAsVolume(s.t, s.gateway, name, s.disk(name))
	}

	for d, want := range map[*harness.Daemon]int{s.gateway: len(s.model), s.standby: 0} {
		if st, err := d.Client.Status(s.ctx); err != nil || len(st.Volumes) != want {
			s.t.Errorf("gateway %s has the volumes %+v: %v", st.Node, st.Volumes, err)
		}
		for _, pattern := range []string{"*.restoring", "*@*", "*.branch-*", "*/saved-*.raw", "*/saved-*.list", "*/saved-*.backup", "*/kept-*"} {
			if left, _ := filepath.Glob(filepath.Join(d.Data, "groups", pattern)); len(left) > 0 {
				s.t.Errorf("left behind: %q", left)
			}
		}
	}

	if out := s.weir(s.gateway, "snapshot", "list", "v"); strings.Contains(out, "overwrite") || strings.Contains(out, "cutover-") {
		s.t.Errorf("snapshots are left behind:\n%s", out)
	}
}

// Volumes that have grown, were created or were deleted return in place. The failback waits for the
// hosts at both sites.
func TestVolumesFailBack(t *testing.T) {
	testenv.Need(t, "qemu-img")
	s := startServedSites(t)
	outdated := s.failOver()

	const repairFile = "saved-0b9f1c52-8d1e-4c57-9a55-3f6f0f6d2c11-20261224-140512.img" // as weir verify --repair names it
	for _, d := range []*harness.Daemon{s.gateway, s.standby} {
		s.must(os.WriteFile(filepath.Join(d.Data, "groups", "main", repairFile), pattern(9, 4096), 0o600))
	}

	s.weir(s.standby, "volume", "resize", "v", "5M")
	s.weir(s.standby, "volume", "delete", "w", "--yes")
	s.weir(s.standby, "volume", "create", "x", "1M")
	s.model = map[string][]byte{"v": append(s.model["v"], make([]byte, 1<<20)...), "x": make([]byte, 1<<20)}
	s.change(s.standby, "x", 0)

	stale, working := dialNBD(t, s.gateway, "v"), dialNBD(t, s.standby, "v")
	s.hold()
	s.proceed()
	s.awaitHostNamed("gw1")
	s.expectFile(s.image, s.model["v"])

	seen := make([]byte, len(outdated))
	if err := stale.ReadAt(seen, 0); err != nil || !bytes.Equal(seen, outdated) {
		t.Fatalf("the content has changed beneath a host: %v", err)
	}

	s.must(stale.Close())
	s.awaitHostNamed("gw2")
	s.weir(s.gateway, "failback", "main", "--status")
	copy(s.model["v"][4<<20:], pattern(2, 4096))
	s.must(errors.Join(working.WriteAt(pattern(2, 4096), 4<<20, false), working.Close()))
	unsent := s.awaitStage(api.StageDone).Machines[0].Unsent
	s.weir(s.provider, "failback", "gw1/main", "--status")
	s.expectFile(s.image, s.model["v"])
	s.expectHome()
	s.expectFile(filepath.Join(s.gateway.Data, "groups", "main", repairFile), pattern(9, 4096))
	s.expectFile(filepath.Join(s.standby.Data, "unsent", repairFile), pattern(9, 4096))

	if unsent.Bytes != 64<<10 || len(unsent.Files) != 1 {
		t.Fatalf("unsent writes: %+v", unsent)
	}

	whole := filepath.Join(s.dir, "outdated.raw")
	s.weir(s.gateway, "snapshot", "export", "v@"+unsent.Snapshot, unsent.Files[0]+".base")
	run(t, s.ctx, "qemu-img", "convert", "-O", "raw", unsent.Files[0], whole)
	s.expectFile(whole, outdated)
	declined(t, s.ctx, s.provider, 5, "failback", "v")
}

// A handover that is rolled back has already named a point. The failback removes that name too,
// whether it then succeeds or is canceled, and keeps a user's snapshot of a similar name.
//
//weir:full-only
func TestInterruptedHandoverLeavesNoSnapshot(t *testing.T) {
	const own = "cutover-20270101-120000"

	for _, ending := range []string{"finished", "canceled"} {
		t.Run(ending, func(t *testing.T) {
			s := startServedSites(t)
			s.failOver()
			s.weir(s.standby, "snapshot", "create", "v@"+own)
			working := dialNBD(t, s.standby, "v")
			s.hold()
			s.proceed()
			s.awaitHostNamed("gw2")

			// The quota fails this attempt after it has named its point, and the hook fails the next ones.
			hook(t, s.standby, "quiesce", "exit 1")
			s.weir(s.provider, "group", "quota", "gw1/main", "1M")
			s.must(errors.Join(working.WriteAt(s.model["v"], 0, true), working.Close()))
			s.await("the handover is refused", func(r api.FailbackRun) bool { return strings.Contains(r.Machines[0].Error, "quota") })
			s.weir(s.provider, "group", "quota", "gw1/main", "1G")
			testenv.Until(t, "the point of that attempt is stored", func() bool { return len(s.cutoverSnapshots(s.standby)) == 2 })

			owner := s.standby
			if ending == "canceled" {
				s.weir(s.provider, "failback", "v", "--cancel")
			} else {
				hook(t, s.standby, "quiesce", "exit 0")
				s.awaitStage(api.StageDone)
				owner = s.gateway
			}

			if left := s.cutoverSnapshots(owner); !slices.Equal(left, []string{own}) {
				t.Errorf("the snapshots are %q, want only %s", left, own)
			}
		})
	}
}

// cutoverSnapshots returns the names of the snapshots of v that start like that of a cutover.
func (s *servedSites) cutoverSnapshots(d *harness.Daemon) (names []string) {
	for _, p := range answerOf[[]api.Snapshot](s.t, s.ctx, d, "snapshot", "list", "v") {
		if strings.HasPrefix(p.Name, "cutover-") {
			names = append(names, p.Name)
		}
	}
	return names
}

// Each daemon is killed after every task, in a round trip of its own.
//
//weir:full-only
func TestVolumeFailbackSurvivesKills(t *testing.T) {
	s := startServedSites(t)
	for _, victim := range []**harness.Daemon{&s.gateway, &s.standby, &s.provider} {
		s.failOver()
		s.weir(s.provider, "failback", "v", "--hold")
		s.restart(victim)
		s.weir(s.gateway, "failback", "v", "--yes")
		s.change(s.standby, "w", 64<<10)
		s.proceed()

		for run := (api.FailbackRun{Machines: make([]api.FailbackMachine, 1)}); run.Stage != api.StageDone; {
			s.restart(victim)
			finished := len(run.Machines[0].Finished)
			run = s.await("another task is finished", func(r api.FailbackRun) bool { return len(r.Machines[0].Finished) > finished })
		}

		s.expectHome()
	}
}

// A failback that is canceled after the handover leaves the volumes at the standby site. It can be
// undone, and then succeed to a new gateway.
//
//weir:full-only
func TestVolumeFailbackIsCanceled(t *testing.T) {
	s := startServedSites(t)
	image := bytes.Clone(s.model["v"])
	outdated := s.failOver()
	working := dialNBD(t, s.standby, "v")
	s.hold()
	declined(t, s.ctx, s.gateway, 5, "group", "overwrite")
	s.proceed()
	s.awaitHostNamed("gw2")
	s.must(errors.Join(s.gateway.Kill(), working.Close()))
	s.await("the group is handed over", func(r api.FailbackRun) bool { return slices.Contains(r.Machines[0].Finished, "seal") })
	s.restart(&s.standby)
	refusesWrites(t, s.standby)
	s.weir(s.provider, "failback", "v", "--cancel")
	s.change(s.standby, "v", 0)

	s.gateway = start(t, s.ctx, s.gateway.Spec)
	s.weir(s.gateway, "failback", "v", "--undo", "--yes")
	s.expectFile(s.image, image)
	reads(t, s.gateway, outdated, 0)

	s.gateway = s.startGateway(t, s.ctx, "gw3")
	testenv.Eventually(t, "the node accepts the new gateway", func() error {
		_, err := harness.Run(s.ctx, weirBinary, "failback", "v", "--to", "gw3", "--admin", s.provider.Addresses.Admin)
		return err
	})

	s.weir(s.gateway, "failback", "v", "--yes")
	s.expectHome()
}

// Without the standby site, the volumes get either the last point that has arrived, or their old
// content.
//
//weir:full-only
func TestVolumeFailbackLosesTheStandbySite(t *testing.T) {
	testenv.Need(t, "qemu-io")

	for _, flag := range []string{"--release", "--undo"} {
		t.Run(flag, func(t *testing.T) {
			s := startServedSites(t)
			want := s.failOver()
			s.weir(s.standby, "volume", "create", "x", "1M")
			s.weir(s.standby, "wait", "x")
			s.hold()

			if flag == "--release" {
				want = s.model["v"]
			}

			s.must(errors.Join(s.provider.Kill(), s.standby.Kill()))
			s.restart(&s.gateway)
			s.weir(s.gateway, "failback", "v", flag, "--yes")
			_, err := s.gateway.Client.DecideGroup(s.ctx, "main", api.GroupAct{Act: api.ActTakeover})
			s.must(err)

			testenv.Eventually(t, "the group is open", func() error {
				_, err := harness.Run(s.ctx, "qemu-io", "-f", "raw", "-c", "flush", nbdURI(s.gateway, "v"))
				return err
			})

			reads(t, s.gateway, want, 0)
			write(t, s.gateway, pattern(3, 4096), 0)
			if flag == "--release" && !answerOf[api.Access](t, s.ctx, s.gateway, "volume", "access", "show", "x").LocalOnly {
				t.Error("a volume whose access rules are unknown is open")
			}
		})
	}
}

// A restore takes a group from a gateway that has a writing host and unsent writes. Every
// acknowledged write arrives.
//
//weir:extra
func TestRestoreIsAHandover(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	s := startSite(t, ctx, "--volume", "v:256M", "--epoch", "1h")
	second := s.startGateway(t, ctx, "gw2")
	weir(t, ctx, s.gateway, "wait", "v")
	weir(t, ctx, s.provider, "group", "grant", "gw1/main", "--to", "gw2")
	w := startWriter(t, s.gateway)
	w.goesOn(t, ctx)
	weir(t, ctx, second, "group", "restore", "--from", "gw1/main")
	holdsWrites(t, second, w.end(t))

	awaitOutdated(t, s.gateway, "v")
	var host *nbdclient.Client
	testenv.Eventually(t, "the writer has logged out, so that the test counts as a tool", func() (err error) {
		host, err = nbdclient.Dial(s.gateway.Addresses.NBD, "v")
		return err
	})

	if out := declined(t, ctx, s.gateway, 5, "group", "restore"); !strings.Contains(out, "volume v is attached by") {
		t.Errorf("the host is not named: %s", out)
	}

	_ = host.Close()
	testenv.Until(t, "the status advises the failback", func() bool {
		st, err := s.gateway.Client.Status(ctx)
		return err == nil && strings.Contains(st.Health.Action, "weir failback gw2/main")
	})

	write(t, second, pattern(1, 4096), 0)
	weir(t, ctx, s.provider, "failback", "gw2/main")
	weir(t, ctx, s.gateway, "failback", "gw2/main", "--yes")
	reads(t, s.gateway, pattern(1, 4096), 0)
}
