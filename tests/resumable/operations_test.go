package resumable

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// operation is a row of the table "Resumable operations" in docs/dev/architecture.md.
type operation struct {
	name    string   // as in the manual
	daemons []string // that run during it
	needs   []string // the daemons at which it may be refused for lack of space

	// waiting is set for an operation that may wait for space before its point of no return, and
	// must say so.
	waiting []check

	// prepare returns the commands that carry out the operation.
	prepare func(*site) []command
	// finished and unchanged check both the status and the content.
	finished, unchanged []check
}

// check returns nil if the site is in a certain state.
type check func(*site) error

var bothSites = []string{node, home, standby}

var operations = []operation{{
	name:    "Cutover",
	daemons: []string{node, home},
	needs:   []string{node},
	prepare: func(s *site) []command {
		s.addVolume()
		s.weir(home, "migrate start")
		return []command{{home, "migrate cutover"}}
	},
	finished:  []check{migrationIs("done"), standbyDisks(0), standbyIsCurrent},
	unchanged: []check{migrationIs("following"), standbyDisks(1), servedAt(home)},
}, {
	name:    "Revert",
	daemons: []string{node, home},
	needs:   []string{node, home},
	prepare: func(s *site) []command {
		s.addVolume()
		return []command{{home, "restore ds --at good --yes"}}
	},
	finished: []check{
		func(s *site) error { return s.volumeHas(home, s.good) },
		func(s *site) error { return fileHas(s.standbyFile(), s.good) },
	},
	unchanged: []check{servedAt(home), standbyIsCurrent},
}, {
	name:    "Move of a volume",
	daemons: []string{node, home},
	needs:   []string{node, home},
	prepare: func(s *site) []command {
		s.addVolume()
		s.weir(home, "group create other")
		return []command{{home, "volume move ds --group other"}}
	},
	finished:  []check{inGroup("other"), servedAt(home), standbyIsCurrent},
	unchanged: []check{inGroup("main"), servedAt(home), standbyIsCurrent},
}, {
	name:    "Restore of a group",
	daemons: []string{node, standby},
	needs:   []string{standby},
	prepare: func(s *site) []command {
		s.addVolume()
		s.startGateway(standby)
		s.weir(node, "group grant gw1/main --to gw2")
		s.loseHome()
		return []command{{standby, "group restore main --from gw1/main"}}
	},
	finished:  []check{heldBy(standby), servedAt(standby)},
	unchanged: []check{heldBy(home), notServedAt(standby), standbyIsCurrent},
}, {
	name:    "Data of a volume's failback",
	daemons: bothSites,
	needs:   bothSites,
	prepare: func(s *site) []command {
		s.leaveHome("failover gw1 --serve")
		s.weir(node, "failback gw1/main")
		return []command{{home, "failback gw1/main --yes"}}
	},
	finished:  []check{failbackIs(api.StageDone), heldBy(home), servedAt(home)},
	unchanged: []check{failbackIs(api.StageWaiting), heldBy(standby), servedAt(standby)},
	waiting:   []check{failbackLacksSpace, heldBy(standby), servedAt(standby)},
}, {
	name:    "Restore of a VM",
	daemons: []string{node, home},
	needs:   []string{node, home},
	prepare: func(s *site) []command {
		s.addVM()
		s.vm.Libvirt.Virsh(s.T, "suspend", "web") // the restore would wait a minute for a guest that ignores its power button
		return []command{{home, "restore web --at good --stop --yes"}}
	},
	finished:  []check{vmIs("shut off"), func(s *site) error { return fileHas(s.vm.Images[0], s.good) }},
	unchanged: []check{vmIs("paused"), protectedAt(home), imageIsCurrent},
}, {
	name:    "Adoption",
	daemons: []string{node, standby},
	needs:   []string{standby},
	prepare: func(s *site) []command {
		s.prepareAdoption()
		return []command{{standby, s.protectVM() + " --adopt"}}
	},
	finished:  []check{heldBy(standby), protectedAt(standby), imageIsCurrent, pointIsCurrent},
	unchanged: []check{heldBy(home), noFiles("gw2/vms/web/adoption.json"), imageIsCurrent, pointIsCurrent},
}, {
	name:    "Failover",
	daemons: []string{node},
	prepare: func(s *site) []command {
		s.addVolume()
		s.loseHome()
		return []command{{node, "failover gw1"}}
	},
	finished:  []check{failoverIs(api.FailoverDone), standbyDisks(0), standbyIsCurrent},
	unchanged: []check{failoverIs(api.FailoverStandby), standbyDisks(1), standbyIsCurrent},
}, {
	name:    "Serving at the standby site",
	daemons: []string{node, standby},
	needs:   []string{standby},
	prepare: func(s *site) []command {
		s.addPlan()
		s.loseHome()
		return []command{{node, "failover gw1 --serve"}}
	},
	finished:  []check{heldBy(standby), servedAt(standby)},
	unchanged: []check{failoverIs(api.FailoverStandby), notServedAt(standby), standbyIsCurrent},
}, {
	name:    "Run of a plan",
	daemons: []string{node, standby},
	needs:   []string{standby},
	prepare: func(s *site) []command {
		s.addPlan()
		s.loseHome()
		return []command{{node, "failover --plan site"}}
	},
	finished:  []check{runPassed, heldBy(standby), servedAt(standby)},
	unchanged: []check{noActiveRun, failoverIs(api.FailoverStandby), notServedAt(standby), standbyIsCurrent},
}, {
	name:    "`weir failback`",
	daemons: bothSites,
	needs:   bothSites,
	prepare: func(s *site) []command {
		s.leaveHome("failover --plan site")
		return []command{{node, "failback --plan site"}, {home, "failback --plan site --yes"}}
	},
	finished:  []check{failbackIs(api.StageDone), heldBy(home), servedAt(home)},
	unchanged: []check{failbackIs("", api.StageWaiting), heldBy(standby), servedAt(standby)},
	waiting:   []check{failbackLacksSpace, heldBy(standby), servedAt(standby)},
}, {
	name:    "Retirement",
	daemons: []string{node, home},
	prepare: func(s *site) []command {
		s.addVM()
		return []command{{node, "machine retire web --yes"}}
	},
	finished:  []check{retired(true), noFiles("gw1/groups/web*"), noFiles("standby/web-*"), imageIsCurrent, pointIsCurrent},
	unchanged: []check{retired(false), protectedAt(home), standbyDisks(1), imageIsCurrent, pointIsCurrent},
}, {
	name:    "Planned move",
	daemons: bothSites,
	needs:   bothSites,
	prepare: func(s *site) []command {
		s.addPlan()
		return []command{{node, "migrate cutover --plan site"}}
	},
	finished:  []check{runPassed, heldBy(standby), servedAt(standby)},
	unchanged: []check{noActiveRun, heldBy(home), servedAt(home), standbyDisks(1)},
}, {
	name:    "End of a move",
	daemons: bothSites,
	needs:   []string{node, standby},
	prepare: func(s *site) []command {
		s.addPlan()
		s.weir(node, "migrate cutover gw1")
		return []command{{node, "migrate finish gw1 --yes"}}
	},
	finished:  []check{homeIs(standby), heldBy(standby), servedAt(standby)},
	unchanged: []check{homeIs(home), heldBy(standby), servedAt(standby)},
}}

func TestEveryOperationOfTheManualIsSwept(t *testing.T) {
	page, err := os.ReadFile("../../docs/dev/architecture.md")
	if err != nil {
		t.Fatal(err)
	}

	_, section, _ := strings.Cut(string(page), "\n## Resumable operations\n")
	section, _, _ = strings.Cut(section, "\n## ")
	_, table, _ := strings.Cut(section, "---|\n")
	var documented, swept []string
	for row := range strings.Lines(table) {
		if cells := strings.Split(row, "|"); len(cells) > 2 {
			documented = append(documented, strings.TrimSpace(cells[1]))
		}
	}

	for _, op := range operations {
		swept = append(swept, op.name)
	}

	if !slices.Equal(documented, swept) {
		t.Errorf("the manual has the operations\n%q\nbut the sweeps have\n%q", documented, swept)
	}
}

// addPlan adds the volume, a gateway that can serve it, and the plan site.
func (s *site) addPlan() {
	s.addVolume()
	s.addStandbyGateway()
	s.weir(node, "recovery new site --set")
}

// leaveHome has the standby site serve the volume, writes to it there, and brings the home gateway
// back.
func (s *site) leaveHome(failover string) {
	s.addPlan()
	s.loseHome()
	s.weir(node, failover)
	s.write(standby)
	s.restart(home)
	s.shows(home, "status", "weir failback")
}

// verify returns the error of the first check that fails.
func (s *site) verify(checks []check) error {
	for _, c := range checks {
		if err := c(s); err != nil {
			return err
		}
	}
	return nil
}

// expect returns err, or else an error if got is none of the wanted values.
func expect[T comparable](err error, what string, got T, want ...T) error {
	if err == nil && !slices.Contains(want, got) {
		return fmt.Errorf("%s is %v, want %v", what, got, want)
	}
	return err
}

func standbyIsCurrent(s *site) error { return fileHas(s.standbyFile(), s.model) }
func imageIsCurrent(s *site) error   { return fileHas(s.vm.Images[0], s.model) }
func pointIsCurrent(s *site) error   { return s.pointHas("web-hda@latest", s.model) }

// servedAt checks that a gateway serves the current content, and is neither fenced nor in a
// cutover.
func servedAt(gateway string) check {
	return func(s *site) error {
		st, err := s.daemons[gateway].Client.Status(s.Context())
		i := slices.IndexFunc(st.Groups, func(g api.Group) bool { return slices.Contains(g.Volumes, "ds") })
		if i < 0 {
			return errors.Join(err, fmt.Errorf("%s has no volume ds: %+v", gateway, st.Health))
		}
		g := st.Groups[i]
		readOnly := g.Moved || g.Elsewhere != nil || g.Replication == "fenced"
		if readOnly || g.Deciding != "" || g.Migration == "cutting" {
			return fmt.Errorf("group %s of %s is %s, deciding %q, migration %q: %+v", g.Name, gateway, g.Replication, g.Deciding, g.Migration, g.Health)
		}
		return s.volumeHas(gateway, s.model)
	}
}

func notServedAt(gateway string) check {
	return func(s *site) error {
		st, err := s.daemons[gateway].Client.Status(s.Context())
		for _, g := range st.Groups {
			if len(g.Volumes) > 0 || g.Deciding != "" || g.Health.State == api.HealthStarting {
				return fmt.Errorf("%s has group %s with the volumes %q: %+v", gateway, g.Name, g.Volumes, g.Health)
			}
		}
		return err
	}
}

// atNode returns what the node knows about the only group that has data.
func (s *site) atNode() (api.Failover, error) {
	list, err := s.daemons[node].Client.Failovers(s.Context())
	list = slices.DeleteFunc(list, func(f api.Failover) bool { return len(f.Disks)+len(f.Lacking) == 0 && f.Live == nil })
	if err := expect(err, "the number of groups", len(list), 1); err != nil {
		return api.Failover{}, err
	}
	return list[0], nil
}

func heldBy(gateway string) check {
	return func(s *site) error {
		f, err := s.atNode()
		if err := expect(err, "the group's gateway", f.Gateway, gateway); err != nil {
			return err
		}
		if f.Served != nil {
			return nil
		}
		return expect(nil, "the failover", f.State, api.FailoverStandby)
	}
}

// homeIs tells a group that is served for another gateway from one that is at home.
func homeIs(gateway string) check {
	return func(s *site) error {
		f, err := s.atNode()
		return expect(err, "the group is away from its home", f.Live != nil, gateway != f.Gateway)
	}
}

// failoverIs also checks that the loss is stated.
func failoverIs(state string) check {
	return func(s *site) error {
		f, err := s.atNode()
		return errors.Join(expect(err, "the failover", f.State, state), expect(err, "the knowledge of the loss", f.Loss.Known, true))
	}
}

func migrationIs(state string) check {
	return func(s *site) error {
		m, err := s.daemons[home].Client.Migration(s.Context(), "main")
		return expect(err, "the migration ("+m.Error+")", m.State, state)
	}
}

func standbyDisks(n int) check {
	return func(s *site) error {
		disks, err := s.daemons[node].Client.Disks(s.Context())
		return expect(err, "the number of standby disks", len(disks), n)
	}
}

// inGroup checks the group of the volume, and that of its standby disk.
func inGroup(name string) check {
	return func(s *site) error {
		st, err := s.daemons[home].Client.Status(s.Context())
		g, _ := st.Group(name)
		if err := expect(err, "the list of volumes in group "+name, strings.Join(g.Volumes, " "), "ds"); err != nil {
			return err
		}
		disks, err := s.daemons[node].Client.Disks(s.Context())
		if err := expect(err, "the number of standby disks", len(disks), 1); err != nil {
			return err
		}
		return expect(nil, "the group of the standby disk", disks[0].GroupID, g.ID)
	}
}

// failbackIs checks the stage of the failback, which is empty if there is none.
func failbackIs(stages ...string) check {
	return func(s *site) error {
		list, err := client.Do(s.Context(), s.daemons[node].Client, calls.ListFailbackRuns, calls.None{})
		run := append(list.Items, api.FailbackRun{})[0]
		return expect(err, "the failback ("+run.Reason+")", run.Stage, stages...)
	}
}

func failbackLacksSpace(s *site) error {
	list, err := client.Do(s.Context(), s.daemons[node].Client, calls.ListFailbackRuns, calls.None{})
	run := append(list.Items, api.FailbackRun{})[0]
	if report := fmt.Sprint(run.Reason, run.Machines); !namesTheCause.MatchString(report) {
		return errors.Join(err, fmt.Errorf("the failback is %s, and reports no lack of space: %s", run.Stage, report))
	}
	return nil
}

// newestRun returns the zero value if the plan has no run.
func (s *site) newestRun() (api.Run, error) {
	list, err := client.Do(s.Context(), s.daemons[node].Client, calls.ListRuns, calls.OfPlan{Plan: "site"})
	return append(list.Items, api.Run{})[0], err
}

func runPassed(s *site) error {
	run, err := s.newestRun()
	return expect(err, "the run ("+run.Error+")", run.State+" "+run.Result, api.RunDone+" "+api.ResultPassed)
}

func noActiveRun(s *site) error {
	run, err := s.newestRun()
	return expect(err, "the run ("+run.Error+")", run.State, "", api.RunDone)
}

// vmIs checks the state of the VM, and that nothing keeps it from starting.
func vmIs(state string) check {
	return func(s *site) error {
		guarded := strings.Contains(s.vm.Libvirt.Virsh(s.T, "domblklist", "web", "--inactive"), vm.GuardSuffix)
		return errors.Join(expect(nil, "the guard", guarded, false), expect(nil, "the VM", s.vm.Libvirt.Virsh(s.T, "domstate", "web"), state))
	}
}

func protectedAt(gateway string) check {
	return func(s *site) error {
		p, err := client.Do(s.Context(), s.daemons[gateway].Client, calls.GetProtection, calls.OfMachine{Machine: "web"})
		return expect(err, "the protection ("+p.Reason+")", p.State, api.ProtectionActive)
	}
}

func retired(want bool) check {
	return func(s *site) error {
		m, err := client.Do(s.Context(), s.daemons[node].Client, calls.GetMachineStatus, calls.OfMachine{Machine: "web"})
		return expect(err, "the retirement", m.State == api.MachineRetired, want)
	}
}

func noFiles(pattern string) check {
	return func(s *site) error {
		found, err := filepath.Glob(s.path(pattern))
		return expect(err, "the list of files", strings.Join(found, " "), "")
	}
}
