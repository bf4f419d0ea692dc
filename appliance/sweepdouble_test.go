package appliance

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	adminclient "github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/intercept/durable/damagetest"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// The states of the standby disk when the node's store is found damaged.
const (
	standbyAttached  = "attached"
	standbyReleased  = "released"  // by a failover
	standbyUnmounted = "unmounted" // released, and missing until after the restore
	standbyDestroyed = "destroyed"
	standbyNone      = "none"
)

// TestDamageWithLostGatewaySweep damages the store of the only node, and restores the group on a
// new gateway. Each block must be readable as soon as the standby disk is. Until then, only the
// damaged blocks may be missing, and both sites must name them (G9).
//
//weir:no-race
//weir:extra
func TestDamageWithLostGatewaySweep(t *testing.T) {
	rng := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	states, damages := []string{standbyDestroyed, standbyUnmounted, standbyAttached, standbyReleased}, []damagetest.Damage{damagetest.Zero, damagetest.Flip, damagetest.Truncate}
	if testing.Short() {
		states, damages = states[:2], damages[:1]
	}

	var counts damagetest.Counts
	for _, state := range states {
		for _, how := range damages {
			t.Run(state+"/"+string(how), func(t *testing.T) {
				s := &sweepSite{
					t:    t,
					disk: filepath.Join(t.TempDir(), "standby.img"),
					want: map[string][]byte{},
					rng:  rng,
				}
				defer func() { counts.Add(s.outcome) }()

				node := start(t, api.RoleProvider, s.loseGateway(state, how))
				defer stop(t, node)

				s.System = start(t, api.RoleGateway, s.config)
				defer s.close()
				s.checkRestore(node, state)
			})
		}
	}

	t.Log(&counts)
}

// loseGateway replicates the volume v, discards the gateway's data directory, and damages the
// largest pack of the stopped node. It returns the node's configuration.
func (s *sweepSite) loseGateway(state string, how damagetest.Damage) config.Config {
	t, ctx := s.t, s.t.Context()
	nodeConfig, c := siteConfigs(t)
	if state == standbyUnmounted {
		nodeConfig.MinimumDays = 0 // a locked block is repaired only by its digest, and the node stops before it has any
	}
	nodeConfig.Listen = testenv.Address(t)
	node := start(t, api.RoleProvider, nodeConfig)
	c.Providers = []string{nodeConfig.Listen}
	s.config, s.System = c, start(t, api.RoleGateway, c)
	s.ok(s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "v", Size: sweepVolumeBytes, BlockSize: 512}))
	s.write("v", 0, sweepVolumeBytes)

	if state != standbyNone {
		s.ok(s.standbyDisks.AddDisk(ctx, api.DiskAdd{Volume: "v", Kind: "raw", Place: s.disk}))
	}

	s.ok(s.verifier.Wait(ctx, "v", quiet))
	s.close()
	s.config.Data = t.TempDir()

	if state != standbyAttached && state != standbyNone {
		s.ok(node.failovers.Failover(ctx, api.FailoverRequest{Group: "g1/main", Force: true}, quiet))
	}

	stop(t, node)
	if state == standbyUnmounted || state == standbyDestroyed {
		s.ok(nil, os.Rename(s.disk, s.disk+".away"))
	}

	dir, largest := filepath.Join(nodeConfig.Data, "provider", "replica", "store"), ""
	files := damagetest.Read(t, dir, 2*sweepVolumeBytes)
	for name, b := range files {
		if len(b) > len(files[largest]) {
			largest = name
		}
	}

	files.Apply(t, dir, largest, how, nil, s.rng)
	return nodeConfig
}

// restoreGroup restores a group as the command does.
func restoreGroup(t *testing.T, s *System, name, from string) error {
	d, err := adminclient.New(adminclient.Options{Data: s.proc.Config.Data})
	if err != nil {
		return err
	}
	defer d.Close()
	decision, err := workflow.Decide(t.Context(), d, s.overview.Status(), name, api.GroupAct{Act: api.ActRestore, From: from})
	if err == nil {
		_, err = decision.Wait(t.Context(), func(workflow.Stage) {})
	}
	return err
}

func (s *sweepSite) checkRestore(node *System, state string) {
	t, ctx, outcome := s.t, s.t.Context(), damagetest.Automatic
	s.ok(nil, restoreGroup(t, s.System, api.DefaultGroup, "g1/main"))

	health := s.overview.Health()
	if unreadable := s.read("v", s.want["v"]); unreadable > 0 {
		if state == standbyAttached || state == standbyReleased {
			t.Fatal("blocks are lost, although a good copy exists")
		}
		if !strings.Contains(health.Action, "weir scrub") {
			t.Fatalf("the status after the restore is %+v", health)
		}

		lost := s.namedLoss(node, unreadable)
		released := s.disk
		s.fillNewDisk(lost)

		if outcome = damagetest.ByCommand; state == standbyUnmounted {
			s.ok(nil, os.Rename(released+".away", released))
		} else {
			outcome = damagetest.BlocksLost
			s.write("v", lost[0].Off+512, 512) // replication must continue while a part is still lost
			s.ok(s.verifier.Wait(ctx, "v", quiet))
			s.checkDisk("v", true)
			s.write("v", lost[0].Off, int(lost[0].Len))
		}
	}

	s.ok(s.scrubber.Scrub(ctx, 0, quiet))
	testenv.Until(t, "the volume can be read", func() bool { return s.read("v", s.want["v"]) == 0 })
	s.write("v", 0, leaf.BlockSize)
	s.ok(s.points.CreateSnapshot(ctx, api.DefaultGroup, "after"))

	if n := s.read("v@after", s.want["v"]); n > 0 {
		t.Fatalf("the new point lacks %d blocks", n)
	}

	testenv.Until(t, "the node reports no loss", func() bool { return !strings.Contains(node.cluster.Health().Reason, "lost blocks") })
	if outcome != damagetest.Automatic {
		r, err := s.verifier.Verify(ctx, "v", quiet)
		if s.checkDisk("v", false); err != nil || !r.Equal {
			t.Fatalf("verify: %+v, %v", r, err)
		}
	}

	s.outcome = outcome
}

// fillNewDisk adds a standby disk, which must lack only the lost ranges. The list of disks and
// verify must name them.
func (s *sweepSite) fillNewDisk(lost []api.Range) {
	ctx := s.t.Context()
	s.disk += ".new"
	s.ok(s.standbyDisks.AddDisk(ctx, api.DiskAdd{Volume: "v", Kind: "raw", Place: s.disk}))
	s.ok(s.verifier.Wait(ctx, "v", quiet))
	s.checkDisk("v", true)

	disks, err := s.standbyDisks.Disks(ctx)
	if err != nil || !slices.Equal(disks[0].Lost, lost) {
		s.t.Fatalf("disks %+v, %v; want the lost ranges %v", disks, err, lost)
	}

	r, err := s.verifier.Verify(ctx, "v", quiet)
	if err != nil || r.Equal || !strings.Contains(r.Volumes[0].Error, fmt.Sprint("damaged data at ", lost[0].Off)) || !slices.Equal(r.Disks[0].Differ, lost) {
		s.t.Fatalf("verify: %+v, %v; want the lost ranges %v", r, err, lost)
	}
}

// A failover fills a new disk past damage that nothing has found before, and names it.
//
//weir:no-race
func TestFailoverToNewDiskNamesLostBlocks(t *testing.T) {
	s := &sweepSite{
		t:    t,
		disk: filepath.Join(t.TempDir(), "standby.img"),
		want: map[string][]byte{},
		rng:  testenv.Rand(t),
	}

	node := start(t, api.RoleProvider, s.loseGateway(standbyNone, damagetest.Zero))
	defer stop(t, node)

	var f api.Failover
	testenv.Eventually(t, "the group is failed over", func() (err error) { // the node first needs a leader
		f, err = node.failovers.Failover(t.Context(), api.FailoverRequest{
			Group: "g1/main",
			Force: true,
			Disks: map[string]string{"v": s.disk},
		}, quiet)
		return err
	})

	got, err := os.ReadFile(s.disk)
	s.ok(nil, err)

	for off := 0; off < sweepVolumeBytes; off += leaf.BlockSize {
		named := slices.ContainsFunc(f.LostRanges, func(r api.VolumeRange) bool { return r.Off <= int64(off) && int64(off) < r.Off+r.Len })
		if named == bytes.Equal(got[off:][:leaf.BlockSize], s.want["v"][off:][:leaf.BlockSize]) {
			t.Fatalf("the lost ranges %v are wrong about the block at %d", f.LostRanges, off)
		}
	}

	t.Log("lost:", f.LostRanges)
}

// namedLoss returns the lost ranges of the newest point, and checks that they are the unreadable
// blocks, and that both sites name them.
func (s *sweepSite) namedLoss(node *System, unreadable int) []api.Range {
	s.ok(s.scrubber.Scrub(s.t.Context(), 0, quiet))
	_, v, err := s.groups.Volume("v")
	s.ok(nil, err)

	id := v.ID()
	lost, err := pointdev.LostRanges(s.t.Context(), node.cluster.Calls, rpc.FromPoint(s.main().Path.Ledger().Committed), id.UUID[:])
	if s.ok(nil, err); len(lost) != 1 || lost[0].Len != int64(unreadable)*leaf.BlockSize {
		s.t.Fatalf("%d blocks cannot be read, and the lost ranges are %v", unreadable, lost)
	}

	text := fmt.Sprintf("%d bytes at %d", lost[0].Len, lost[0].Off)
	if !strings.Contains(eventTexts(s.System), "restored without "+text) {
		s.t.Fatalf("the restore did not name %s", text)
	}

	testenv.Eventually(s.t, "the node names "+text, func() error {
		if h := node.overview.Health(); !strings.Contains(h.Reason, text) {
			return fmt.Errorf("%+v", h)
		}
		return nil
	})

	return lost
}
