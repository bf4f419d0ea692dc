package site

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// restore changes the VM after a snapshot, and returns to that snapshot.
func (v *vm) restore() {
	snapshot, want := v.bookmark()
	for range 1 + v.rand.IntN(2) {
		v.change(changes)
		v.passTime()
	}

	command := []string{"restore", v.machine, "--at", snapshot, "--stop", "--yes"}
	v.halt()
	v.finishRace()
	before := v.remember()
	v.totals.restores++

	if v.oneIn(4) {
		command = append(command, "--only", system.name)
		want.hardware, want.content = before.hardware, before.content.with(system.name, want.content[system.name])
	}

	if v.coin() {
		v.interruptRestore(command, want, before)
		v.expectRestored(want, before)
		return
	}

	if v.oneIn(3) {
		v.restoreAndStart(command, want, before)
		return
	}

	began := time.Now()
	out := v.weir(v.gateway(), command...)
	v.restoreTime = time.Since(began)

	if v.expectRestored(want, before); v.coin() {
		v.restoreAndStart(append(v.printed(out, "weir restore"), "--yes"), before, v.remember())
	}
}

// restoreAndStart runs a restore with --start, so that the guest's next writes depend on the
// tracking that it sets up.
func (v *vm) restoreAndStart(command []string, want, before machine) {
	v.weir(v.gateway(), append(command, "--start")...)
	v.expectRestored(want, before)
	v.running, v.unclear = true, false
	v.expectPower()
	v.resumeGuest()
}

// bookmark creates a snapshot, and returns the machine that it must have.
func (v *vm) bookmark() (snapshot string, _ machine) {
	if v.finishRace(); v.roundMayFail() {
		v.start()
	}
	defer v.suspendGuest()()

	v.await("a snapshot succeeds", func() error {
		r := <-v.request(0)
		v.checkRequested(r)
		snapshot = r.point.Name
		return r.err
	})

	v.checkPoints()
	return snapshot, v.remember()
}

// halt stands in for the guest's shutdown. The VM is either powered off, or paused for Weir to
// power it off.
func (v *vm) halt() {
	if v.coin() && !v.onClone() {
		v.stop()
	} else if v.running {
		v.guest.suspend()
		v.virsh("suspend")
		v.running = false
	}
}

// interruptRestore kills a daemon during the command, tries to start the VM, and repeats the
// command.
func (v *vm) interruptRestore(command []string, want, before machine) {
	done := v.begin(v.gateway(), command...)
	time.Sleep(v.upTo(cmp.Or(v.restoreTime, time.Second)))

	if v.coin() {
		v.crash(v.host)
	} else {
		v.kill(v.gateway())
		if _, err := v.host.TryVirsh("start", v.domain.Name); err == nil {
			found := v.observe(v.host)
			_, unlikeOld := match(found, before, before)
			if _, unlikeNew := match(found, want, before); unlikeOld != nil && unlikeNew != nil {
				v.t.Fatalf("WRONG MACHINE: a half-restored VM has started: %v; %v", unlikeOld, unlikeNew)
			}
			v.virsh("destroy")
		}
		v.boot(v.gateway())
	}

	if r := <-done; r.err != nil {
		v.repeat(v.gateway(), command...)
	}
}

// expectRestored also checks that the images of the disks that a restore has detached are
// unchanged.
func (v *vm) expectRestored(want, before machine) {
	v.t.Helper()
	for _, d := range before.disks {
		if want.byID(d.id) == nil && d.name != variables {
			v.spare[d.image] = spareImage{d, before.content[d.name]}
		}
	}
	v.expect(want, before)
}

// printed returns the arguments of the last command in a text that begins with the given words.
func (s *site) printed(text, words string) []string {
	for _, line := range slices.Backward(api.AdviceLines(text)) {
		if command := strings.TrimSpace(line.Text); line.Command && strings.HasPrefix(command, words) {
			return strings.Fields(command)[1:]
		}
	}
	s.t.Fatalf("NO ADVICE: this names no command %q:\n%s", words, text)
	return nil
}
