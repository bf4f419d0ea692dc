package site

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt"
)

var stages = []string{api.StageWaiting, api.StageCopying, api.StageHeld, api.StageStopping, api.StageStarting, api.StageCleaning, api.StageDone}

// failback is an operator who starts a failback, and then runs only the commands that its status
// prints.
type failback struct {
	*site
	returning []*vm
	run       api.FailbackRun
	commands  map[string]chan result // the latest at each daemon
	failure   error                  // of the latest command that has failed
	crashAt   string                 // the stage from which a daemon is killed, once
	victim    string                 // that daemon; empty for a random one beside a returning VM
}

func (s *site) failBack(chosen selection) {
	f, command := &failback{
		site:      s,
		returning: chosen.vms,
		commands:  map[string]chan result{},
	}, []string{"failback", "--plan", plan}

	if s.coin() {
		f.crashAt = s.oneOf(stages[1 : len(stages)-1]...)
	}

	start := slices.Concat(command, chosen.flags)
	s.startUnreadable()

	if s.coin() {
		s.repeat(node, start...)
	} else if f.hold(start); s.oneIn(4) {
		s.repeat(node, append(command, "--cancel")...)
		f.anyReturning().change(changes)
		s.startUnreadable()
		s.repeat(node, start...)
	}

	want, running := map[*vm]machine{}, map[*vm]bool{}
	for _, v := range f.returning {
		v.finishRace()
		resume := v.suspendGuest()
		want[v] = v.remember()
		resume()
	}

	f.reach(api.StageStopping)
	for _, v := range f.returning {
		if running[v] = v.running; v.running {
			f.awaitPowerButton(v)
			v.halt()
		}
	}

	f.reach(api.StageDone)
	for _, v := range f.returning {
		m := want[v]
		m.content, v.running = v.now(), running[v]
		v.comeHome(m)
	}

	s.expectPlaces()
}

func (f *failback) anyReturning() *vm { return pick(f.site, f.returning) }

// startUnreadable starts the VMs that the manual requires to run for their failback.
func (s *site) startUnreadable() {
	for _, v := range s.vms {
		if v.onClone() && !v.template {
			v.start()
		}
	}
}

// hold changes the VMs while their disks are being copied, and while the failback is held.
func (f *failback) hold(command []string) {
	f.repeat(node, append(command, "--hold")...)
	for _, stage := range []string{api.StageCopying, api.StageHeld} {
		if f.reach(stage); f.coin() {
			f.anyReturning().change(changes)
			f.startUnreadable()
		}
	}
	if f.oneIn(4) {
		f.must(f.checkRefusals(f.anyReturning()))
	}
}

// awaitPowerButton waits until Weir has noted that the VM runs, which it does before it clears the
// autostart flag.
func (f *failback) awaitPowerButton(v *vm) {
	f.await("Weir shuts "+v.machine+" down", func() error {
		return virt.Call(f.t.Context(), v.host.URI, func(l *libvirt.Libvirt) error {
			autostart, err := l.DomainGetAutostart(v.domain)
			if autostart != 0 {
				return errors.Join(f.refresh(), fmt.Errorf("STUCK FAILBACK: %+v", f.run))
			}
			return err
		})
	})
}

func (f *failback) refresh() error {
	list, err := client.Do(f.t.Context(), f.api(node), calls.ListFailbackRuns, calls.None{})
	if err != nil {
		return err
	}

	f.run, err = api.FailbackScope{Plan: plan}.Find(list.Items)

	for _, v := range f.returning {
		for _, m := range f.run.Machines {
			if m.Name == v.machine {
				v.absence.groupID = m.GroupID
				v.absence.overlays = slices.Compact(slices.Sorted(slices.Values(append(v.absence.overlays, m.Unsent.Files...))))
			}
		}
	}

	return err
}

func (f *failback) reached(stage string) bool {
	return slices.Index(stages, f.run.Stage) >= slices.Index(stages, stage)
}

func (f *failback) reach(stage string) {
	f.t.Helper()
	f.await("the failback is "+stage, func() error {
		if err := f.refresh(); err != nil {
			return err
		}

		if f.crashAt != "" && f.reached(f.crashAt) {
			f.crashAt = ""
			if f.victim != "" {
				f.restart(f.victim)
			} else {
				f.crash([]*host{f.anyReturning().home, f.standby}[f.rand.IntN(2)])
			}
		}

		if f.reached(stage) {
			return nil
		}

		f.followAdvice()
		f.startDoubtful()
		return errors.Join(fmt.Errorf("STUCK FAILBACK: %+v", f.run), f.failure)
	})

	f.log("the failback is", f.run.Stage)
	for _, v := range f.returning {
		f.must(v.checkOneCopy())
	}
}

// followAdvice runs the printed command at each daemon that the advice names, unless a command is
// still running there.
func (f *failback) followAdvice() {
	sentence, _, _ := strings.Cut(f.run.Action, ":\n")
	for _, daemon := range strings.Fields(sentence) {
		earlier := f.commands[daemon]
		if f.daemons[daemon] == nil || earlier != nil && len(earlier) == 0 {
			continue
		}
		if delete(f.commands, daemon); earlier != nil { // the advice may be older than that command's end
			f.failure = (<-earlier).err
			continue
		}
		f.commands[daemon] = f.begin(daemon, append(f.printed(f.run.Action, "weir"), "--yes")...)
	}
}

// startDoubtful starts a VM if the failback asks for that. It may ask only if libvirt does not know
// why the VM is off.
func (f *failback) startDoubtful() {
	for _, v := range f.returning {
		asks := func(m api.FailbackMachine) bool {
			return m.Name == v.machine && strings.Contains(m.Error, "start the VM here")
		}
		if v.unclear && !v.template && !f.reached(api.StageStopping) && slices.ContainsFunc(f.run.Machines, asks) {
			v.start()
		}
	}
}

// checkRefusals tries to remove a machine at both gateways while its failback is held.
func (s *site) checkRefusals(v *vm) error {
	for _, gateway := range []string{s.standby.gateway, v.home.gateway} {
		for kind, name := range map[string]string{"volume": api.MachineVolume(v.machine, system.name), "group": v.machine} {
			if !s.daemons[gateway].Alive() {
				continue
			}
			if r := <-s.begin(gateway, kind, "delete", name, "--yes"); r.err == nil {
				return fmt.Errorf("%s has deleted %s %s, which a held failback needs: %s", gateway, kind, name, r.out)
			}
		}
	}
	return nil
}

// comeHome checks the VM after its failback, and that its protection continues.
func (v *vm) comeHome(want machine) {
	a := v.absence
	v.host, v.absence, v.unclear, v.spare = v.home, nil, false, a.spare
	v.expect(want, a.stale)
	v.expectPower()
	v.checkUnsent(a)
	v.forgetSpareImages()
	v.resumeGuest()
	v.bookmark()
	v.unclear = a.unclear && !v.running // the failback vouches only for the images as it has left them
}

// checkUnsent checks that each disk can still be read as it was left at home: from the recovery
// point, its image, or a saved overlay.
func (v *vm) checkUnsent(a *absence) {
	for _, d := range a.stale.disks {
		var base cells
		if sent := a.sent.byID(d.id); sent != nil {
			base = a.sent.content[sent.name]
		}

		want := a.stale.content[d.name]
		has := func(s storage) bool { return bytes.Equal(v.contentOf(s), want) }
		saved := func(overlay string) bool {
			v.must(os.WriteFile(overlay+".base", base.bytes(), 0o600))
			s := storage{image: overlay, format: "qcow2"}
			const cryptMethod = 35 // the offset in a qcow2 header
			if v.read(overlay)[cryptMethod] != 0 {
				s.secret = "secret,id=key,file=" + filepath.Join(v.named(v.home.gateway), "failbacks", a.groupID, "key")
			}
			return (s.secret == "") == (d.secret == "") && has(s)
		}

		if !bytes.Equal(base, want) && !slices.ContainsFunc(a.overlays, saved) && !has(d.storage) {
			v.t.Fatalf("LOST WRITES: the unsent content of %+v is neither in its image nor in %q", d, a.overlays)
		}
	}
}
