package site

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

// protection is the part of a VM that concerns its rounds and recovery points.
type protection struct {
	machine  string
	periodic int // for this many operations, rounds follow each other closely; otherwise they run only on request

	requests    int
	racing      chan requested // receives the result of the request that race has made; nil if there is none
	roundTime   time.Duration  // of the latest request that succeeded
	restoreTime time.Duration  // of the latest restore that was not interrupted

	checked uint64 // the number of the newest point that has been checked
	newest  state  // its content
	reached int    // the index of its state
}

// periodicStretch is short, because back-to-back rounds take most of the processor time.
const periodicStretch = 5

// requested is the result of a request for a recovery point.
type requested struct {
	from  int // the index of the newest recorded state before the request
	point api.Snapshot
	took  time.Duration
	err   error
}

// gateway returns the name of the gateway that protects the VM.
func (v *vm) gateway() string {
	if v.away() {
		return v.standby.gateway
	}
	return v.home.gateway
}

// protectAll starts the protection of a new VM.
func (v *vm) protectAll() {
	v.protectOn(v.home, "--all", "--every", "1h")
	p, err := v.protectionOf(v.home, v.domain.Name)
	v.must(err)
	v.machine, v.checked, v.newest, v.roundTime = p.Machine, 0, nil, 200*time.Millisecond
	v.protect()
}

func (v *vm) protect() {
	args := []string{v.domain.Name, "--as", v.groupName(), "--every", "1h"}
	if v.periodic > 0 {
		args[len(args)-1] = "500ms"
	}
	for _, name := range v.exclusions() {
		args = append(args, "--exclude", name)
	}
	if len(v.exclusions()) == 0 {
		args = append(args, "--exclude", api.ExcludeNone)
	}
	if !v.away() {
		args = append(args, "--local-copy", cmp.Or(*localCopy, v.oneOf(api.LocalCopyFull, api.LocalCopyNone)))
	}
	v.protectOn(v.host, args...)
}

// groupName returns the name of the VM's group at its present gateway, which differs from that of a
// machine with a namesake.
func (v *vm) groupName() string {
	st, _ := v.api(v.gateway()).Status(v.t.Context()) // the caller's request reports a failure
	g, _ := st.Group(v.machine)
	return cmp.Or(g.Name, v.machine)
}

func (s *site) protectionOf(h *host, vm string) (api.Protection, error) {
	list, err := client.Do(s.t.Context(), s.api(h.gateway), calls.ListProtections, calls.None{})
	s.must(err)
	for _, p := range list.Items {
		if !p.Ended() && strings.HasPrefix(p.Source, "VM "+vm+" at ") {
			return p, nil
		}
	}
	return api.Protection{}, fmt.Errorf("NOT PROTECTED: VM %s has no machine", vm)
}

func (v *vm) stopProtection() {
	v.weir(v.gateway(), "protect", "stop", v.machine)
	v.finishRace()
	v.checkPoints()
}

func (v *vm) killGateway() {
	v.kill(v.gateway())
	v.must(v.guest.write())
	v.boot(v.gateway())
}

func (v *vm) whilePaused(command func() error) error {
	v.totals.pauses++
	v.weir(v.gateway(), "protect", "pause", v.machine, "--for", "1h")
	defer v.weir(v.gateway(), "protect", "resume", v.machine)
	return command()
}

// pause checks that a pause frees the VM and stops the rounds, also if the gateway is killed
// meanwhile.
func (v *vm) pause() {
	v.start()

	v.must(v.whilePaused(func() error {
		if v.coin() {
			v.killGateway()
		}
		if job := v.virsh("domjobinfo"); !strings.Contains(job, "None") {
			return fmt.Errorf("the VM has a job during a pause: %s", job)
		}
		if r := <-v.request(0); r.err == nil {
			return errors.New("a round has run during a pause")
		}
		return nil
	}))
}

// request asks for a recovery point after a delay.
func (v *vm) request(delay time.Duration) chan requested {
	v.requests++

	result, gateway, machine, name := make(chan requested, 1), v.api(v.gateway()), v.machine, fmt.Sprint("r", v.requests)
	ctx, cancel := context.WithTimeout(v.t.Context(), *patience)
	go func() {
		defer cancel()
		time.Sleep(delay)
		r, began := requested{from: len(v.guest.states()) - 1}, time.Now()
		r.point, r.err = gateway.CreateSnapshot(ctx, machine, name)
		r.took = time.Since(began)
		result <- r
	}()

	return result
}

// race often lets a round begin shortly before or after the next command. That round may fail.
func (v *vm) race() {
	wanted, delay, lead := v.coin(), v.upTo(v.roundTime/2), v.upTo(v.roundTime)
	if len(v.racing) > 0 {
		v.finishRace()
	}
	locks := v.disk(func(d disk) bool { return d.secret != "" }) != nil || v.onClone() // such a round can keep the VM from starting
	if wanted && v.racing == nil && !locks {
		v.racing = v.request(delay)
		time.Sleep(lead)
	}
}

func (v *vm) finishRace() {
	if v.racing != nil {
		v.checkRequested(<-v.racing)
		v.racing = nil
	}
}

func (v *vm) checkRequested(r requested) {
	if r.err == nil {
		v.roundTime = min(r.took, time.Second)
		v.checkPoint(r.point, r.from)
	}
}

func (v *vm) roundMayFail() bool {
	return v.host.gateway != v.gateway() || !v.running && !v.template && (v.unclear || v.disk(func(d disk) bool { return d.opaque && !d.unprotected }) != nil)
}

// settle waits for a recovery point of the present, or for the reason why there cannot be one.
func (v *vm) settle() {
	v.log("wait for a recovery point")
	v.finishRace()

	from := len(v.guest.states()) - 1
	mayFail := v.roundMayFail()
	v.await("protection resumes", func() error {
		var r requested
		if v.periodic == 0 || mayFail {
			r = <-v.request(0)
			v.checkRequested(r)
		}

		v.checkPoints()
		if _, err := v.guest.states().find(v.newest, from); err == nil {
			return nil
		}

		p, err := client.Do(v.t.Context(), v.api(v.gateway()), calls.GetProtection, calls.OfMachine{Machine: v.groupName()})
		if err == nil && mayFail && r.err != nil && p.State != api.ProtectionActive && p.Reason != "" {
			v.t.Logf("  %s: %s", p.State, p.Reason)
			v.totals.reasons++
			return nil
		}

		return errors.Join(fmt.Errorf("NO POINT: the state is %s: %s", p.State, p.Reason), err, r.err)
	})
}

// checkPoints checks the recovery points that are new since the previous call.
func (v *vm) checkPoints() {
	var points []api.Snapshot
	v.await("the provider lists the points", func() (err error) {
		points, err = v.api(v.gateway()).Snapshots(v.t.Context(), v.machine)
		return err
	})

	slices.SortFunc(points, func(a, b api.Snapshot) int { return cmp.Compare(a.Number, b.Number) })
	for _, p := range points {
		if p.Number > v.checked {
			v.newest, v.reached = v.checkPoint(p, v.reached)
			v.checked = p.Number
			v.totals.points++
		}
	}
}

// checkPoint returns the content of a point and the index of its state, which must be at least
// from.
func (v *vm) checkPoint(p api.Snapshot, from int) (state, int) {
	content := state{}
	for _, volume := range p.Volumes {
		data, disk := make([]byte, volume.Size), volume.Name[strings.LastIndex(volume.Name, "-")+1:]
		if disk == "uefi" { // the firmware is compared in the VMs that Weir writes
			continue
		}

		v.await("the provider serves the point", func() error {
			r, err := v.api(v.gateway()).PointContent(v.t.Context(), v.machine, fmt.Sprint(p.Point.End), volume.Name, 0, volume.Size)
			if err == nil {
				defer r.Close()
				_, err = io.ReadFull(r, data)
			}
			return err
		})

		c, err := cellsOf(data)
		if content[disk] = c; err != nil {
			v.t.Fatalf("WRONG POINT %s@%d: %v", volume.Name, p.Point.End, err)
		}
	}

	index, err := v.guest.states().find(content, from)
	if err == nil {
		err = v.guest.states().checkRemoved(content)
	}
	if err != nil {
		v.t.Fatalf("WRONG POINT %s@%d %s: %v", v.machine, p.Point.End, p.Name, err)
	}
	return content, index
}
