package appliance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/intercept/durable/damagetest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestFailoverDamageSweep damages each file of a node on whose failover clone a machine has
// written. Repeating the failover and following its advice must then leave the machine with its own
// data, or with errors for the blocks whose only copy was damaged.
//
//weir:no-race
//weir:extra
func TestFailoverDamageSweep(t *testing.T) {
	s := newRecoverySite(t, "")
	s.ok(s.failOver())
	f := s.awaitFill()
	s.clone, s.place = f.Clone.Name, f.Clone.Volumes[0].Place

	// The fill of a small volume ends at once, so the clone is created again without one.
	s.ok(nil, errors.Join(s.clones.DeleteClone(t.Context(), s.clone, false), os.Remove(s.place)))
	s.ok(s.clones.CreateClone(t.Context(), api.CloneCreate{
		Group:    f.ID,
		Point:    "good",
		Name:     s.clone,
		Writable: true,
		Places:   map[string]string{"v": s.place},
	}))

	s.write(0)
	s.close()
	older := s.files()
	s.ok(nil, s.open())
	s.write(32 << 10)
	s.close()

	markers, _ := filepath.Glob(filepath.Join(s.config.Data, "failovers", f.ID, "*.filled*"))
	for _, marker := range markers {
		s.ok(nil, os.Remove(marker))
	}

	s.sweep(`^(standby:|data:(clones|failovers):|data:provider:replica:.*\.pack$)`, older, func(s *recoverySite) {
		f, err := s.failOver()
		if err != nil {
			s.checkUnserved(err)
			return
		}
		if f[0].Clone == nil || f[0].Clone.Name != s.clone {
			s.wrong("the failover hands out other disks: %+v", f)
		}
		s.leaveClone(s.awaitFill().LostRanges)
	})
}

// TestPlanRunDamageSweep stops a node while the failover of a plan waits for the check of a running
// machine, and damages the files that the run depends on. The machine must keep its process and its
// disks, and the run must resume unless Raft's state is lost.
//
//weir:full-only
func TestPlanRunDamageSweep(t *testing.T) {
	libvirt := virttest.Start(t)
	s := newRecoverySite(t, libvirt.URI)
	setCheck := func(status string) {
		s.ok(nil, os.WriteFile(s.config.CheckHooks["probe"], []byte("#!/bin/sh\nexit "+status+"\n"), 0o700))
	}

	setCheck("0")
	s.ok(s.plans.SetPlan(t.Context(), "shop", api.PlanSet{Source: "name: shop\non: kvm1\nsteps:\n  - - {group: g1/main, memory: 128M, check: [hook probe], within: 1h}\n"}))
	drill, err := s.plans.Drill(t.Context(), api.DrillRequest{Plan: "shop"}, quiet)
	s.ok(nil, err)

	screenshot, err := s.plans.Screenshot(t.Context(), "shop", drill.ID, drill.Machines[0].GroupID)
	if err != nil {
		t.Fatalf("%v: %+v", err, drill)
	}

	older := s.files()

	setCheck("1")
	in := api.PlanFailoverRequest{Plan: "shop", PlanPoints: api.PlanPoints{At: "good"}}
	forced := in
	forced.Force = true
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	if run, err := s.plans.FailoverPlan(ctx, forced, func(p api.Progress) {
		if strings.HasPrefix(p.What, api.MachineChecking) {
			cancel()
		}
	}); ctx.Err() == nil {
		t.Fatalf("%v: %+v", err, run)
	}

	testenv.Until(t, "the machine is running", func() bool { return strings.Contains(libvirt.Virsh(t, "domstate", "g1-main"), "running") })
	pid, f := libvirt.PID(t, "g1-main"), s.awaitFill()
	s.clone, s.place = f.Clone.Name, f.Clone.Volumes[0].Place
	s.write(0)
	s.close()
	setCheck("0")

	s.sweep(`^data:(failovers|screenshots|provider:raft):`, older, func(s *recoverySite) {
		run, err := s.plans.FailoverPlan(s.t.Context(), in, quiet)
		if s.commanded && errors.Is(err, api.ErrConflict) && strings.Contains(err.Error(), s.clone) {
			s.t.Log(err)
		} else if err != nil || run.Result != api.ResultPassed {
			s.t.Fatalf("%v: %+v", err, run)
		}

		if list, _ := s.clones.Clones(s.t.Context()); len(list) != 1 || libvirt.PID(s.t, "g1-main") != pid {
			s.wrong("the machine has a second clone, or was restarted: %+v", list)
		}
		if got, err := s.plans.Screenshot(s.t.Context(), "shop", drill.ID, f.ID); err == nil && !bytes.Equal(got, screenshot) {
			s.wrong("a damaged screenshot is served")
		}

		s.leaveClone(nil)
	})
}

// recoverySite is a lone provider node whose gateway g1 is gone. Its volume v has the snapshot
// "good" and a later point.
type recoverySite struct {
	*System
	t            *testing.T
	root         string // holds the data directory and the new disks
	config       config.Config
	clone, place string
	want         []byte // the content that the machine must find

	victim          string
	commanded, lost bool
	outcome         damagetest.Outcome
}

func newRecoverySite(t *testing.T, libvirtURI string) *recoverySite {
	node, gateway := siteConfigs(t)
	s := &recoverySite{t: t, root: filepath.Join(t.TempDir(), "site"), want: noiseOf(1, 256<<10)}
	node.Data, node.DiskPlaces, node.ServeNBD, node.ServeISCSI = filepath.Join(s.root, "data"), []string{filepath.Join(s.root, "standby")}, "127.0.0.1:0", config.Off

	if libvirtURI != "" {
		node.Hypervisors, node.CheckHooks = map[string]config.Hypervisor{"kvm1": {Libvirt: libvirtURI}}, map[string]string{"probe": filepath.Join(t.TempDir(), "probe")}
	}

	node.Listen = testenv.Address(t)
	s.config = node
	s.ok(nil, errors.Join(os.MkdirAll(node.DiskPlaces[0], 0o700), s.open()))
	t.Cleanup(s.close)

	gateway.Providers, gateway.Volumes = []string{s.Addresses().Provider}, []config.Volume{{
		Name:      "v",
		Size:      256 << 10,
		BlockSize: 512,
	}}

	g := start(t, api.RoleGateway, gateway)
	defer stop(t, g)

	put(t, g, "v", s.want, 0)
	s.ok(g.points.CreateSnapshot(t.Context(), api.DefaultGroup, "good"))
	put(t, g, "v", noiseOf(2, 4096), 128<<10)
	s.ok(g.verifier.Wait(t.Context(), "v", quiet))
	return s
}

func (s *recoverySite) ok(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *recoverySite) wrong(format string, args ...any) {
	s.t.Helper()
	s.outcome = damagetest.WrongData
	s.t.Fatalf(format, args...)
}

func (s *recoverySite) open() error {
	ctx, cancel := context.WithTimeout(s.t.Context(), testenv.WaitLimit)
	defer cancel()
	system, err := Start(ctx, api.RoleProvider, s.config, slog.New(slog.DiscardHandler))
	if err == nil {
		s.System = system
	}
	return err
}

func (s *recoverySite) close() {
	if s.System != nil {
		stop(s.t, s.System)
		s.System = nil
	}
}

func (s *recoverySite) files() damagetest.Files { return damagetest.Read(s.t, s.root, 2<<20) }

func (s *recoverySite) write(off int64) {
	p := noiseOf(3, 32<<10)
	copy(s.want[off:], p)
	put(s.t, s.System, "v@"+s.clone, p, off)
}

func (s *recoverySite) failOver() ([]api.Failover, error) {
	return s.failovers.FailoverGroups(s.t.Context(), api.FailoverGroupsRequest{
		Groups: []string{"g1/main"},
		At:     "good",
		Force:  true,
	}, quiet)
}

func (s *recoverySite) awaitFill() (f api.Failover) {
	testenv.Eventually(s.t, "the new disk is complete", func() error {
		list, err := s.failovers.Failovers(s.t.Context())
		if err != nil || len(list) != 1 || list[0].Clone == nil {
			return fmt.Errorf("%+v, %v", list, err)
		}
		if f = list[0]; !f.Clone.Filled {
			return fmt.Errorf("%+v", f.Clone)
		}
		return nil
	})
	return f
}

// sweep damages each kind of file that matches in each way, starts the node, and calls check. With
// -short, it runs a sample.
func (s *recoverySite) sweep(kinds string, older damagetest.Files, check func(*recoverySite)) {
	saved, files, seed := filepath.Join(s.t.TempDir(), "site"), s.files(), testenv.Seed(s.t)
	copyTree(s.t, s.root, saved)

	var counts damagetest.Counts
	for _, kind := range files.Kinds() {
		for _, how := range damagetest.Changes {
			victims := files.Victims(kind, how, older)
			if len(victims) == 0 || !regexp.MustCompile(kinds).MatchString(kind) {
				continue
			}
			if seed++; testing.Short() && seed%11 != 0 {
				continue
			}

			s.t.Run(kind+"/"+string(how), func(t *testing.T) {
				c, rng := *s, rand.New(rand.NewPCG(seed, 0))
				c.t, c.victim = t, victims[rng.IntN(len(victims))]
				defer func() { counts.Add(c.outcome) }()

				copyTree(t, saved, s.root)
				files.Apply(t, s.root, c.victim, how, older, rng)
				defer c.close()

				c.startDamaged()

				switch check(&c); {
				case c.lost && !holdsOnlyCopy.MatchString(c.victim):
					t.Fatal("blocks are lost, although a good copy exists")
				case c.lost:
					c.outcome = damagetest.BlocksLost
				case c.commanded:
					c.outcome = damagetest.ByCommand
				default:
					c.outcome = damagetest.Automatic
				}

				t.Log(c.outcome)
			})
		}
	}

	s.t.Log(&counts)
}

// holdsOnlyCopy matches the files that have the only copy of some blocks, or of their checksums.
var holdsOnlyCopy = regexp.MustCompile(`\.(img|sums|pack)$`)

// startDamaged starts the node, after the steps that a refusal advises.
func (s *recoverySite) startDamaged() {
	err := s.open()
	if err != nil && strings.Contains(err.Error(), "remove") && strings.Contains(err.Error(), s.victim) {
		s.commanded = true
		s.ok(nil, os.Remove(filepath.Join(s.root, s.victim)))
		err = s.open()
	}

	if err != nil && strings.Contains(err.Error()+api.ProblemOf(err).Action, "weir provider recover") {
		s.commanded = true
		s.ok(Recover(s.t.Context(), s.config, Recovery{Aside: true}, slog.New(slog.DiscardHandler), quiet))
		err = s.open()
	}

	s.ok(nil, err)
}

// checkUnserved checks that a clone that cannot be served is reported, and that its deletion is
// neither advised nor accepted.
func (s *recoverySite) checkUnserved(cause error) {
	s.lost = true
	if h := s.clones.Health(); !strings.Contains(h.Reason, "is not served") || strings.Contains(h.Action, "weir clone delete") {
		s.t.Fatalf("%v; the status is %+v", cause, h)
	}
	if s.clones.DeleteClone(s.t.Context(), s.clone, false) == nil {
		s.wrong("the map of the machine's writes is deleted without force")
	}
}

// leaveClone reads the machine's disk, follows the advice to fill and delete the clone, and checks
// the file that stays. Only the named ranges may differ there.
func (s *recoverySite) leaveClone(named api.VolumeRanges) {
	const block = 4096
	host := dial(s.t, s.System, "v@"+s.clone)
	defer host.Close()

	for off, got := int64(0), make([]byte, block); off < int64(len(s.want)); off += block {
		if host.ReadAt(got, off) != nil {
			s.lost = true
		} else if !bytes.HasPrefix(s.want[off:], got) {
			s.wrong("the clone has wrong data at %d", off)
		}
	}

	_ = host.Close()
	h := s.clones.Health()
	if s.lost && h.State == api.HealthOK {
		s.t.Fatal("the loss is not reported")
	}
	if strings.Contains(h.Action, "weir clone fill "+s.clone) {
		s.ok(s.clones.FillClone(s.t.Context(), s.clone, quiet))
	}

	testenv.Until(s.t, "the host has detached", func() bool { return s.clones.AttachedTo(s.clone) == "" })
	err := s.clones.DeleteClone(s.t.Context(), s.clone, false)
	if s.lost && len(named) == 0 && errors.Is(err, api.ErrConflict) { // the file would hide the damage
		return
	}

	s.ok(nil, err)
	got, err := os.ReadFile(s.place)
	s.ok(nil, err)

	for _, r := range named {
		copy(got[r.Off:][:r.Len], s.want[r.Off:])
	}

	if !bytes.Equal(got, s.want) {
		s.wrong("the new disk has wrong data outside %v", named)
	}
}
