package system

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/testenv"
)

// volumeFailbackStates are the states in which release 0.5.0 can leave the files of the home gateway
// during a failback of volumes. The comments say at which step that gateway was killed.
var volumeFailbackStates = []struct {
	name       string
	handedOver bool
}{
	{name: "started"},                        // before it created groups/main.restoring
	{name: "filling"},                        // at its first write to the second volume there
	{name: "following"},                      // after its first round
	{name: "handed-over", handedOver: true},  // likewise, and the group was then handed over
	{name: "taken", handedOver: true},        // at its first write to the second volume in the last round
	{name: "filled", handedOver: true},       // before it looked for the hook "returned"
	{name: "decided", handedOver: true},      // before it renamed groups/main
	{name: "set-aside", handedOver: true},    // before it renamed groups/main.restoring
	{name: "placed", handedOver: true},       // after that rename
	{name: "hook-pending", handedOver: true}, // while the hook ran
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
			volumeFailbackFixture(state.name).Open(t, func(t *testing.T, m unfinishedVolumeFailback) {
				r := m.open(t)
				if !state.handedOver {
					failbackAfter(t, r.ctx, r.gateway, 1)
					refusesWrites(t, r.gateway)
					r.writeVolumes(r.away, "after the upgrade", 5, "current")
					wants(t, weir(t, r.ctx, r.gateway, "failback", "main", "--status"), "weir migrate start", "weir migrate cutover")
					weir(t, r.ctx, r.away, "migrate", "start", "main", "--handover")
					weir(t, r.ctx, r.away, "migrate", "cutover", "main")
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
		weir(t, r.ctx, r.gateway, "failback", "main", "--cancel")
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
