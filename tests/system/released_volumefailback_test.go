package system

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/testenv"
)

// volumeFailbackState is a state in which weir migrate failback of release 0.5.0 can leave the
// files of the home gateway.
type volumeFailbackState struct {
	name       string
	handedOver bool
	// If call is set, the gateway is killed at its first such system call on path, which is
	// relative to the data directory. BASE stands for the base file of the second volume.
	call, path string
}

var volumeFailbackStates = []volumeFailbackState{
	{name: "started", call: "mkdirat", path: "groups/main.restoring"},
	{name: "filling", call: "pwrite64", path: "groups/main.restoring/BASE"},
	{name: "following"},
	{name: "handed-over", handedOver: true},
	{name: "taken", handedOver: true, call: "pwrite64", path: "groups/main.restoring/BASE"},
	{name: "filled", handedOver: true, call: "newfstatat", path: "hooks/returned"},
	{name: "decided", handedOver: true, call: "renameat", path: "groups/main"},
	{name: "set-aside", handedOver: true, call: "renameat", path: "groups/main.restoring"},
	{
		name:       "placed",
		handedOver: true,
		call:       "renameat",
		path:       "groups/main.restoring",
	}, // and the test performs that rename
	{name: "hook-pending", handedOver: true},
}

// unfinishedVolumeFailback describes a node and two gateways that were killed while the group main
// was returning from gw2 to gw1. The directory also has models of each volume: VOLUME.current has
// the content at gw2, and VOLUME.stale the content that gw1 had when it lost the group, including
// unsent writes.
type unfinishedVolumeFailback struct {
	Dir     string
	Address string // of the node
}

var returningVolumes = []string{"v", "w"}

func volumeFailbackFixture(state string) releasetest.Fixture[unfinishedVolumeFailback] {
	return releasetest.Fixture[unfinishedVolumeFailback]{
		Name:  "volume-failback-" + state,
		Since: "0.5.0",
		Until: "0.5.0",
	}
}

// TestReleasedVolumeFailback completes a failback of volumes from each state in which a release can
// leave it.
//
//weir:extra
func TestReleasedVolumeFailback(t *testing.T) {
	for _, state := range volumeFailbackStates {
		t.Run(state.name, func(t *testing.T) {
			fixture := volumeFailbackFixture(state.name)
			fixture.Record(t, state.record)

			fixture.Open(t, func(t *testing.T, m unfinishedVolumeFailback) {
				r := m.open(t)
				if !state.handedOver {
					failbackAfter(t, r.ctx, r.gateway, 1)
					refusesWrites(t, r.gateway)
					r.writeVolumes(r.away, "after the upgrade", 5, "current")
					weir(t, r.ctx, r.gateway, "migrate", "failback", "--from", r.away.Addresses.Admin)
				}
				r.expectReturned()
			})
		})
	}
}

// TestReleasedVolumeFailbackIsStopped cancels a failback that a release has started. The home
// gateway still has its unsent writes.
//
//weir:extra
func TestReleasedVolumeFailbackIsStopped(t *testing.T) {
	volumeFailbackFixture("following").Open(t, func(t *testing.T, m unfinishedVolumeFailback) {
		r := m.open(t)
		failbackAfter(t, r.ctx, r.gateway, 1)
		weir(t, r.ctx, r.gateway, "migrate", "failback", "--stop")
		r.expectContent(r.gateway, "stale")
		r.expectNoSecondCopy()
		r.writeVolumes(r.away, "after the upgrade", 5, "current")
		r.expectContent(r.away, "current")
	})
}

// returningGroup is a site whose own gateway is the home of the group.
type returningGroup struct {
	*site
	t    *testing.T
	ctx  context.Context
	away *harness.Daemon
}

func (m unfinishedVolumeFailback) open(t *testing.T) *returningGroup {
	r := &returningGroup{
		t:    t,
		ctx:  testContext(t, 5*time.Minute),
		site: &site{cluster: &cluster{dir: m.Dir}, addr: m.Address},
	}
	certs := filepath.Join(m.Dir, "certs")
	releasetest.Renew(t, certs, "ca", "p1", "gw1", "gw2")
	r.provider = start(t, r.ctx, r.spec("p1", []string{"provider", "--listen", r.addr, "--certs", certs + "/p1", "--admin", "127.0.0.1:0"}))
	r.away = r.startFenced("gw2")
	r.gateway = r.startFenced("gw1")
	return r
}

// startFenced starts a gateway that may have lost the group.
func (r *returningGroup) startFenced(name string) *harness.Daemon {
	spec := r.spec(name, []string{"gateway", "--providers", r.addr, "--certs", filepath.Join(r.dir, "certs", name),
		"--nbd", "127.0.0.1:0", "--iscsi", "off", "--admin", "127.0.0.1:0", "--epoch", "200ms"})
	spec.MayFail = true
	return start(r.t, r.ctx, spec)
}

func (r *returningGroup) must(errs ...error) {
	r.t.Helper()
	if err := errors.Join(errs...); err != nil {
		r.t.Fatal(err)
	}
}

func (r *returningGroup) model(volume, name string) string {
	return filepath.Join(r.dir, volume+"."+name)
}

// writeVolumes writes to each volume and to its named models. Each step overwrites a quarter of the
// previous one.
func (r *returningGroup) writeVolumes(d *harness.Daemon, text string, step int64, models ...string) {
	r.t.Helper()
	off := step * 48 << 10
	for _, volume := range returningVolumes {
		data := textBlocks(volume, text)
		c := dialNBD(r.t, d, volume)
		r.must(c.WriteAt(data, off, true), c.Close())
		for _, name := range models {
			writeFile(r.t, r.model(volume, name), data, off)
		}
	}
}

func (r *returningGroup) expectContent(d *harness.Daemon, model string) {
	r.t.Helper()
	for _, volume := range returningVolumes {
		sameAsVolume(r.t, d, volume, r.model(volume, model))
	}
}

func (r *returningGroup) expectNoSecondCopy() {
	r.t.Helper()
	if _, err := os.Stat(filepath.Join(r.gateway.Data, "groups", "main.restoring")); !errors.Is(err, os.ErrNotExist) {
		r.t.Errorf("the directory that the release has filled still exists: %v", err)
	}
}

// expectReturned checks that only the home gateway accepts writes, and that it and the provider
// have the current content.
func (r *returningGroup) expectReturned() {
	t := r.t
	testenv.Eventually(t, "the hook has run", func() error {
		_, err := os.Stat(filepath.Join(r.dir, "returned"))
		return err
	})

	r.expectContent(r.gateway, "current")
	r.expectNoSecondCopy()
	refusesWrites(t, r.away)
	r.writeVolumes(r.gateway, "at home again", 6, "current")
	weir(t, r.ctx, r.gateway, "snapshot", "create", "v@home")

	for _, volume := range returningVolumes {
		want, err := os.ReadFile(r.model(volume, "current"))
		r.must(err)
		checkPoints(t, r.provider, map[string]string{volume + "@home": releasetest.Hash(want)})
	}

	verified(t, r.ctx, r.gateway)
}

// startAway has gw2 take the group and write to it, while gw1 has unsent writes.
func startAway(t *testing.T) *returningGroup {
	r := &returningGroup{t: t, ctx: testContext(t, 5*time.Minute)}
	r.site = startSite(t, r.ctx, "--volume", "v:1M", "--volume", "w:2M")
	for _, name := range []string{"current", "stale"} {
		r.must(os.WriteFile(r.model("v", name), make([]byte, 1<<20), 0o600), os.WriteFile(r.model("w", name), make([]byte, 2<<20), 0o600))
	}

	r.writeVolumes(r.gateway, "at home", 0, "current", "stale")
	waitDisks(t, r.ctx, r.gateway, returningVolumes...)
	r.must(r.provider.Kill())
	r.writeVolumes(r.gateway, "unsent", 1, "stale")
	r.must(r.gateway.Kill())
	r.provider = restarted(t, r.ctx, r.provider)
	r.away = r.startGateway(t, r.ctx, "gw2")
	awaitSuccess(t, r.away, "group", "restore", "--from", "gw1/main")
	r.writeVolumes(r.away, "away", 2, "current")
	waitDisks(t, r.ctx, r.away, returningVolumes...)
	r.gateway = r.startFenced("gw1")
	return r
}

func (state volumeFailbackState) record(t *testing.T) unfinishedVolumeFailback {
	r := startAway(t)
	groups := filepath.Join(r.gateway.Data, "groups")
	hook(t, r.gateway, "returned", "kill -9 $PPID")

	if state.call != "" && !state.handedOver {
		r.must(r.gateway.Stop())
		r.launchUntil(state)
		testenv.Until(t, "the failback has started, and the gateway was killed", func() bool {
			_, _ = harness.Run(r.ctx, weirBinary, "migrate", "failback", "--background", "--data", r.gateway.Data) // the reply may be lost
			return !r.gateway.Alive()
		})
	} else {
		awaitSuccess(t, r.gateway, "migrate", "failback", "--background")
		failbackAfter(t, r.ctx, r.gateway, 1)
		r.must(r.gateway.Kill())
	}

	r.writeVolumes(r.away, "in no round", 3, "current")
	if state.handedOver {
		weir(t, r.ctx, r.away, "migrate", "start", "--handover")
		weir(t, r.ctx, r.away, "migrate", "cutover")
	}

	if state.handedOver && state.name != "handed-over" {
		r.launchUntil(state)
		testenv.Until(t, "the gateway was killed", func() bool { return !r.gateway.Alive() })
	}

	if state.call != "" {
		trace, err := os.ReadFile(filepath.Join(r.dir, "strace.log"))
		if !bytes.Contains(trace, []byte(state.call+"(")) {
			t.Fatalf("the gateway has ended without calling %s: %v\n%s", state.call, err, r.gateway.LogTail())
		}
	}

	if state.name == "placed" {
		r.must(os.Rename(groups+"/main.restoring", groups+"/main"))
	}

	hook(t, r.gateway, "returned", "touch "+filepath.Join(r.dir, "returned"))
	r.must(r.provider.Kill(), r.away.Kill())
	return unfinishedVolumeFailback{Dir: r.dir, Address: r.addr}
}

// launchUntil starts the home gateway, and has strace kill it at the system call of the state.
func (r *returningGroup) launchUntil(state volumeFailbackState) {
	spec := r.gateway.Spec
	if state.call != "" {
		path := filepath.Join(spec.Data, state.path)
		if filepath.Base(path) == "BASE" {
			path = filepath.Join(filepath.Dir(path), r.secondBase())
		}
		inject := "inject=" + state.call + ":error=EIO:signal=KILL"
		tracer := []string{"-f", "-o", filepath.Join(r.dir, "strace.log"), "-P", path, "-e", state.call, "-e", inject, spec.Binary}
		spec.Binary = "strace"
		spec.Args = slices.Concat(tracer, spec.Args)
	}

	d, err := spec.Launch()
	r.must(err)
	r.t.Cleanup(func() { _ = d.Kill() })
	r.gateway = d
}

// secondBase returns the name of the base file of the volume w.
func (r *returningGroup) secondBase() string {
	bases, err := filepath.Glob(filepath.Join(r.gateway.Data, "groups", "main", "base-*.raw"))
	r.must(err)
	for _, base := range bases {
		if info, err := os.Stat(base); err == nil && info.Size() == 2<<20 {
			return filepath.Base(base)
		}
	}
	r.t.Fatalf("none of %v belongs to the volume w", bases)
	return ""
}
