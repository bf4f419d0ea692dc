package appliance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/restore/revert/reverter"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/testenv"
)

// sweepState is a state in which a gateway is stopped before one of its files is damaged.
type sweepState struct {
	name  string
	build func(*sweepSite) // leaves the system running
	check func(*sweepSite) // after the start
	sole  []string         // parts of the names of the files whose content has no other copy
}

var sweepStates = []sweepState{
	{"idle", buildIdle, checkIdle, nil},
	{"first sync", buildFirstSync, checkVolume, []string{".raw"}},
	{"outage with overflow", buildOverflow, checkVolume, []string{".raw", ".seg"}},
	{"move", buildMove, checkMove, []string{".seg"}},
	{"revert", buildRevert, checkRevert, nil},
	{"clone in use", buildClone, checkClone, []string{".data", ".sums"}},
	{"cut over", buildCutOver, checkCutOver, nil},
	{"open round", buildOpenRound, checkOpenRound, nil},
}

const sweepCPUs = 3

func (s *sweepSite) checkDefinition(group string) {
	m, err := s.machines.Machine(s.t.Context(), api.MachineRequest{Group: group})
	if s.ok(nil, err); m.Definition.CPUs != sweepCPUs {
		s.wrong("the machine definition is %+v", m)
	}
}

func sweepDefinition(cpus int) api.MachineDefinition {
	return api.MachineDefinition{CPUs: cpus, MemoryBytes: 1 << 30, Firmware: api.FirmwareBIOS}
}

// replicated starts the system, and replicates one generation of writes before the older version of
// the files is taken and one after it.
func (s *sweepSite) replicated(between func()) {
	s.start(s.config)
	s.write("v", 0, 192<<10)
	s.ok(s.verifier.Wait(s.t.Context(), "v", quiet))
	between()
	s.keepOlder()
	s.write("v", 16<<10, 32<<10+512)
	s.ok(s.verifier.Wait(s.t.Context(), "v", quiet))
}

func buildIdle(s *sweepSite) {
	ctx := s.t.Context()
	s.replicated(func() {
		s.ok(s.frontends.SetAccess(ctx, "v", api.Access{Sharing: true}))
		s.ok(s.machines.SetMachine(ctx, api.DefaultGroup, sweepDefinition(1)))
	})

	s.ok(s.frontends.SetAccess(ctx, "v", api.Access{Hosts: []api.AccessEntry{{Name: "127.0.0.0/8"}}}))
	s.ok(s.machines.SetMachine(ctx, api.DefaultGroup, sweepDefinition(sweepCPUs)))
	s.ok(s.verifier.Wait(ctx, "v", quiet))
	reader := s.logInIdly() // it stays attached until the gateway stops, which therefore remembers it
	s.t.Cleanup(func() { _ = reader.Close() })

	s.ok(nil, reader.ReadAt(make([]byte, 4096), 0))
	testenv.Until(s.t, "the idle login is recorded", func() bool { return s.files()["idle-logins.json"] != nil })
}

// logInIdly logs in to the volume v as an initiator that never writes.
func (s *sweepSite) logInIdly() *initiator.Session {
	target := iscsi.IQN("v")
	if g, v, err := s.groups.LookUp("v"); err == nil { // a start that accepts a loss makes the initiator stale
		target = iscsi.WithGeneration(target, g.Shared.Access.Generation(v.ID().UUID, "v"))
	}

	session, err := initiator.Dial(s.t.Context(), s.Addresses().ISCSI, target, initiator.Options{Name: hostOne})
	s.ok(nil, err)
	return session
}

func checkIdle(s *sweepSite) {
	if a, err := s.frontends.Access(s.t.Context(), "v"); err != nil || len(a.Hosts) != 1 || a.Hosts[0].Name != "127.0.0.0/8" || a.Sharing {
		s.wrong("the access rules are %+v: %v", a, err)
	}
	idle := s.logInIdly()
	s.write("v", 0, 4096) // it would be refused if the initiator counted as a writer
	s.ok(nil, idle.Logout())
	checkVolume(s)
	s.checkDefinition(api.DefaultGroup)
}

// checkVolume checks the volume v, a new recovery point, the standby disk and a cutover.
func checkVolume(s *sweepSite) {
	ctx := s.t.Context()
	s.read("v", s.want["v"]) // some blocks can be repaired only once the provider is connected
	s.write("v", 200<<10, 8<<10)
	s.ok(s.verifier.Wait(ctx, "v", quiet))
	g, _, err := s.groups.Volume("v")
	s.ok(nil, err)
	s.ok(s.points.CreateSnapshot(ctx, g.Name, "after"))
	lost := s.read("v", s.want["v"])
	s.checkExtents("v")

	if inPoint := s.read("v@after", s.want["v"]); inPoint > 0 && lost == 0 {
		s.t.Fatalf("the new point lacks %d blocks that the gateway has", inPoint)
	}

	s.checkDisk("v", lost > 0)
	_, err = s.migrations.StartMigration(ctx, g.Name, api.MigrationStart{})
	if err == nil {
		_, err = s.migrations.Cutover(ctx, g.Name, quiet)
	}

	if err == nil {
		s.checkDisk("v", false)
	} else if lost == 0 {
		s.t.Fatalf("cutover: %v", err)
	}

	if lost > 0 {
		s.reportedLoss()
	}
}

func buildFirstSync(s *sweepSite) {
	offline := s.config
	offline.Replication, offline.Volumes, offline.Disks = false, nil, nil
	s.start(offline)
	image, err := s.main().Path.NewImport(sweepVolumeBytes)
	s.ok(nil, err)
	s.ok(nil, image.WriteAt(s.change("v", 0, 192<<10), 0))
	_, err = s.main().Path.CreateVolume(intercept.VolumeSpec{Name: "v", BlockSize: 512, Import: image})
	s.ok(nil, errors.Join(err, image.Close()))
	s.main().RecordVolumes()
	s.keepOlder()
}

func buildOverflow(s *sweepSite) {
	s.replicated(func() {})
	stop(s.t, s.System)
	offline := s.config
	offline.Replication = false // every epoch is then destaged without a commit
	s.start(offline)

	for i := range int64(2) {
		s.keepOlder()
		s.write("v", i*64<<10+512, 20<<10)
		s.ok(s.main().Path.Seal(s.t.Context(), ""))
		testenv.Until(s.t, "the epoch is destaged", func() bool {
			for name, b := range s.files() {
				if strings.Contains(name, "/base-") && bytes.Contains(b, s.want["v"][i*64<<10+512:][:20<<10]) {
					return true
				}
			}
			return false
		})
	}
}

// buildMove interrupts a move after the volume has switched to the new group, and before that group
// has committed it.
func buildMove(s *sweepSite) {
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()

	s.replicated(func() { s.ok(s.gateway.CreateGroup(ctx, api.GroupCreate{Name: "shop"})) })
	shop, err := s.groups.Find("shop")
	s.ok(nil, err)

	_, err = s.regrouper.RegroupVolume(ctx, "v", api.VolumeMove{Group: "shop"}, func(p api.Progress) {
		if p.What == "committing" {
			go shop.Gate.Close() // it waits for this move
			testenv.Until(s.t, "the gate is closed", func() bool { return errors.Is(shop.Gate.Check(gate.Op{}), api.ErrUnavailable) })
			cancel()
		}
	})
	if err == nil {
		s.t.Fatal("the move was not interrupted")
	}
}

func checkMove(s *sweepSite) {
	testenv.Eventually(s.t, "the move has ended", func() error {
		g, _, err := s.groups.Volume("v")
		if err != nil {
			return err
		}
		return errors.Join(g.Gate.Check(gate.Op{Kind: gate.Regroup}), g.Gate.Check(gate.Op{Kind: gate.StartMigration}))
	})
	checkVolume(s)
}

// buildRevert interrupts a revert after its first write.
func buildRevert(s *sweepSite) {
	var old []byte
	s.replicated(func() {
		s.ok(s.points.CreateSnapshot(s.t.Context(), api.DefaultGroup, "old"))
		old = bytes.Clone(s.want["v"])
		s.write("v", 128<<10, 8<<10)
	})

	r := s.main().Reverter
	_, err := s.reverts.Revert(s.t.Context(), api.DefaultGroup, api.RevertRequest{Point: "old"}, func(p api.Progress) {
		if p.What == reverter.StepWrite && p.Done > 0 {
			go r.Close() // it waits for this revert
			testenv.Until(s.t, "the reverter is closing", func() bool {
				_, _, err := r.Run(s.t.Context(), reverter.Request{})
				return errors.Is(err, api.ErrUnavailable)
			})
		}
	})
	if err == nil || !r.Busy() {
		s.t.Fatalf("the revert was not interrupted: %v", err)
	}

	s.want["v"] = old
}

func checkRevert(s *sweepSite) {
	r := s.main().Reverter
	testenv.Until(s.t, "the revert has ended or stopped", func() bool { return !r.Busy() || r.Health().State != api.HealthOK })
	if r.Busy() {
		s.t.Log(r.Health())
		s.commanded = true
		testenv.Eventually(s.t, "the revert is repeated", func() error {
			_, err := s.reverts.Revert(s.t.Context(), api.DefaultGroup, api.RevertRequest{Point: "old"}, quiet)
			return err
		})
	}
	checkVolume(s)
}

func buildClone(s *sweepSite) {
	s.replicated(func() {
		s.ok(s.points.CreateSnapshot(s.t.Context(), api.DefaultGroup, "old"))
		s.ok(s.clones.CreateClone(s.t.Context(), api.CloneCreate{
			Group:    api.DefaultGroup,
			Point:    "old",
			Name:     "c",
			Writable: true,
		}))
		s.want["v@c"] = bytes.Clone(s.want["v"])
		s.write("v@c", 512, 24<<10)
		stop(s.t, s.System)
		s.start(s.config)
	})

	s.write("v@c", 16<<10, 64<<10)
}

func checkClone(s *sweepSite) {
	if s.read("v@c", s.want["v@c"]) > 0 {
		s.reportedLoss()
	}
	checkVolume(s)
}

func buildCutOver(s *sweepSite) {
	s.replicated(func() { s.ok(s.migrations.StartMigration(s.t.Context(), api.DefaultGroup, api.MigrationStart{})) })
	s.ok(s.migrations.Cutover(s.t.Context(), api.DefaultGroup, quiet))
}

func checkCutOver(s *sweepSite) {
	_, v, err := s.groups.Volume("v")
	if s.ok(nil, err); v.WriteAt(make([]byte, 512), 0, true) == nil {
		s.wrong("a group that was cut over accepts writes")
	}
	testenv.Until(s.t, "the volume can be read", func() bool { return s.read("v", s.want["v"]) == 0 })
	s.checkExtents("v")
	s.checkDisk("v", false)
}

const sweepMachine, sweepMachineVolume = "vm", "vm-vda"

// round begins a round of the machine, and sends the range that has changed. If the gateway does
// not know the round since, it sends the whole disk.
func (s *sweepSite) round(since string, off int64, n int) (id string) {
	ctx := s.t.Context()
	r, err := s.protections.BeginRound(ctx, sweepMachine, api.RoundBegin{
		Identity: "vm",
		Disks: []api.SourceDisk{{
			Name:      "vda",
			Size:      sweepVolumeBytes,
			BlockSize: 512,
		}},
	})
	s.ok(nil, err)

	p := s.change(sweepMachineVolume, off, n)
	if since == "" || r.Disks[0].Since != since {
		p, off = s.want[sweepMachineVolume], 0
	}

	s.ok(nil, s.protections.WriteRound(ctx, api.RoundDiskName{Machine: sweepMachine, Round: r.ID, Disk: "vda"}, p, off))
	return r.ID
}

func (s *sweepSite) sealRound(id string, machine *api.MachineDefinition) {
	sealed, err := s.protections.SealRound(s.t.Context(), sweepMachine, id, api.RoundSeal{Machine: machine})
	s.ok(nil, err)
	s.want[fmt.Sprintf("%s@%d", sweepMachineVolume, sealed.End)] = bytes.Clone(s.want[sweepMachineVolume])
	s.ok(s.verifier.Wait(s.t.Context(), sweepMachineVolume, quiet))
	s.since = id
}

func buildOpenRound(s *sweepSite) {
	s.config.Volumes, s.config.Disks = nil, nil
	s.start(s.config)
	s.ok(s.protections.StartProtection(s.t.Context(), sweepMachine, api.ProtectionStart{ProtectionSettings: api.ProtectionSettings{Kind: api.SourceOther}}))
	first, second := sweepDefinition(1), sweepDefinition(sweepCPUs)
	s.sealRound(s.round("", 0, 192<<10), &first)
	s.config.Disks = []config.Disk{{Volume: sweepMachineVolume, Kind: "raw", Place: s.disk}}
	s.ok(s.standbyDisks.AddDisk(s.t.Context(), api.DiskAdd{Volume: sweepMachineVolume, Kind: "raw", Place: s.disk}))
	s.keepOlder()
	s.sealRound(s.round(s.since, 16<<10, 32<<10), &second)
	s.round(s.since, 64<<10, 16<<10)
}

// checkOpenRound checks that no recovery point and no host ever gets the round that was never
// sealed.
func checkOpenRound(s *sweepSite) {
	if c, err := client.Dial(s.Addresses().NBD, sweepMachineVolume); err == nil {
		_ = c.Close()
		s.wrong("a host can attach a volume that holds part of a round")
	}

	s.sealRound(s.round(s.since, 64<<10, 32<<10), nil)
	points, err := s.points.Snapshots(s.t.Context(), sweepMachine)
	s.ok(nil, err)

	for _, p := range points {
		export := fmt.Sprintf("%s@%d", sweepMachineVolume, p.Point.End)
		if want := s.want[export]; want == nil {
			s.wrong("%s is not a sealed round", export)
		} else if lost := s.read(export, want); lost > 0 {
			s.t.Fatalf("%s lacks %d blocks", export, lost)
		}
	}

	s.checkDisk(sweepMachineVolume, false)
	s.checkDefinition(sweepMachine)
}
