package administrator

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
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// protection is the part of a world that concerns Weir. With -unprotected, the methods in this file only make their random choices, so
// that a seed gives the same commands.
type protection struct {
	gateway  *harness.Daemon
	old      bool // the binary is release 0.3.0, which has neither weir protect pause nor --exclude
	machine  string
	periodic int // for this many operations, rounds follow each other closely; otherwise they run only on request

	requests  int
	racing    chan requested // receives the result of the request that race has made; nil if there is none
	roundTime time.Duration  // of the latest request that succeeded

	checked uint64 // the end of the newest point that has been checked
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

func (w *world) startGateway() {
	if w.periodic = w.rand.IntN(periodicStretch); *unprotected {
		return
	}
	binary, err := harness.Build(w.t.Context())
	w.must(err)
	w.gateway, err = harness.Spec{Binary: binary, Data: w.path("data"), Log: w.path("log"), Env: []string{"XDG_CACHE_HOME=" + w.path("cache")},
		Args: []string{"up", "--nbd", "127.0.0.1:0", "--iscsi", "off", "--admin", "127.0.0.1:0", "--keep-last", "-1"}}.Start(w.t.Context())
	w.must(err)
	w.t.Cleanup(func() {
		if w.t.Failed() {
			w.t.Logf("end of the gateway's log:\n%s", w.gateway.LogTail())
		}
		if w.gateway.Alive() {
			w.must(w.gateway.Stop())
		}
	})
	w.old, w.roundTime = !strings.Contains(w.weir("protect", "vm", "--help"), "--exclude"), 200*time.Millisecond
	w.protectAll()
}

func (w *world) weir(args ...string) string {
	w.t.Helper()
	w.t.Log("  weir", strings.Join(args[:3], " "))
	return w.tool(slices.Concat([]string{w.gateway.Binary}, args, []string{"--data", w.gateway.Data})...)
}

func (w *world) protectVM(args ...string) {
	w.weir(slices.Concat([]string{"protect", "vm"}, args, []string{"--libvirt", w.home.URI, "--scratch", w.sockets + ":64M"})...)
}

// protectAll starts the protection of a new VM.
func (w *world) protectAll() {
	if *unprotected {
		w.protect()
		return
	}
	w.protectVM("--all", "--every", "1h")
	p, err := w.protectionOf(w.domain.Name)
	w.must(err)
	w.machine, w.checked, w.newest = p.Machine, 0, nil
	w.protect()
}

func (w *world) protect() {
	mode := cmp.Or(*localCopy, []string{api.LocalCopyFull, api.LocalCopyNone}[w.rand.IntN(2)])
	if *unprotected {
		return
	}
	args := []string{w.domain.Name, "--as", w.machine, "--every", "1h"}
	if w.periodic > 0 {
		args[len(args)-1] = "500ms"
	}
	if !w.old {
		args = append(args, "--exclude", excluded.name, "--local-copy", mode)
	}
	w.protectVM(args...)
}

func (w *world) protectionOf(vm string) (api.Protection, error) {
	list, err := client.Do(w.t.Context(), w.gateway.Client, calls.ListProtections, calls.None{})
	w.must(err)
	for _, p := range list.Items {
		if !p.Ended() && strings.HasPrefix(p.Source, "VM "+vm+" at ") {
			return p, nil
		}
	}
	return api.Protection{}, fmt.Errorf("NOT PROTECTED: VM %s has no machine", vm)
}

func (w *world) checkLaterVMs() {
	if *unprotected {
		return
	}
	for _, name := range w.later {
		testenv.Eventually(w.t, "the later VM has a recovery point", func() error {
			p, err := w.protectionOf(name)
			if err == nil && p.Point == nil {
				err = fmt.Errorf("NOT PROTECTED: VM %s is %s: %s", name, p.State, p.Reason)
			}
			return err
		})
	}
}

func (w *world) stopProtection() {
	if !*unprotected {
		w.weir("protect", "stop", w.machine)
		w.finishRace()
		w.checkPoints()
	}
}

func (w *world) killGateway() {
	if !*unprotected {
		w.must(w.gateway.Kill())
		w.must(w.guest.write())
		restarted, err := w.gateway.Restart(w.t.Context())
		w.must(err)
		w.gateway = restarted
	}
}

func (w *world) whilePaused(command func() error) error {
	if w.totals.pauses++; w.old {
		testenv.Eventually(w.t, "the command succeeds between two rounds", command)
		return nil
	}
	w.weir("protect", "pause", w.machine, "--for", "1h")
	defer w.weir("protect", "resume", w.machine)
	return command()
}

// pause checks that a pause frees the VM and stops the rounds, also if the gateway is killed meanwhile.
func (w *world) pause() {
	w.start()
	kill := w.coin()
	if *unprotected || w.old {
		return
	}
	w.must(w.whilePaused(func() error {
		if kill {
			w.killGateway()
		}
		if job := w.virsh("domjobinfo"); !strings.Contains(job, "None") {
			return fmt.Errorf("the VM has a job during a pause: %s", job)
		}
		if r := <-w.request(0); r.err == nil {
			return errors.New("a round has run during a pause")
		}
		return nil
	}))
}

// request asks for a recovery point after a delay.
func (w *world) request(delay time.Duration) chan requested {
	w.requests++
	result, gateway, machine, name := make(chan requested, 1), w.gateway.Client, w.machine, fmt.Sprint("r", w.requests)
	ctx, cancel := context.WithTimeout(w.t.Context(), testenv.WaitLimit)
	go func() {
		defer cancel()
		time.Sleep(delay)
		r, began := requested{from: len(w.guest.states()) - 1}, time.Now()
		r.point, r.err = gateway.CreateSnapshot(ctx, machine, name)
		r.took = time.Since(began)
		result <- r
	}()
	return result
}

// race often lets a round begin shortly before or after the next command. That round may fail.
func (w *world) race() {
	wanted, delay, lead := w.coin(), w.upTo(w.roundTime/2), w.upTo(w.roundTime)
	if len(w.racing) > 0 {
		w.finishRace()
	}
	if wanted && w.racing == nil && !*unprotected {
		w.racing = w.request(delay)
		time.Sleep(lead)
	}
}

func (w *world) finishRace() {
	if w.racing != nil {
		w.checkRequested(<-w.racing)
		w.racing = nil
	}
}

func (w *world) checkRequested(r requested) {
	if r.err == nil {
		w.roundTime = min(r.took, time.Second)
		w.checkPoint(r.point, r.from)
	}
}

// settle waits for a recovery point of the present, or for the reason why there cannot be one.
func (w *world) settle() {
	if *unprotected {
		return
	}
	w.t.Log("  wait for a recovery point")
	w.finishRace()
	from := len(w.guest.states()) - 1
	mayFail := w.host != w.home || !w.running && (w.unclear || w.second != nil && w.second.opaque)
	testenv.Eventually(w.t, "protection resumes", func() error {
		var r requested
		if w.periodic == 0 || mayFail {
			r = <-w.request(0)
			w.checkRequested(r)
		}
		w.checkPoints()
		if _, err := w.guest.states().find(w.newest, from); err == nil {
			return nil
		}
		p, err := client.Do(w.t.Context(), w.gateway.Client, calls.GetProtection, calls.OfMachine{Machine: w.machine})
		if err == nil && mayFail && r.err != nil && p.State != api.ProtectionActive && p.Reason != "" {
			w.t.Logf("  %s: %s", p.State, p.Reason)
			w.totals.reasons++
			return nil
		}
		time.Sleep(writeInterval)
		return errors.Join(fmt.Errorf("NO POINT: the state is %s: %s", p.State, p.Reason), err, r.err)
	})
}

// checkPoints checks the recovery points that are new since the previous call.
func (w *world) checkPoints() {
	var points []api.Snapshot
	testenv.Eventually(w.t, "the provider lists the points", func() (err error) {
		points, err = w.gateway.Client.Snapshots(w.t.Context(), w.machine)
		return err
	})
	slices.SortFunc(points, func(a, b api.Snapshot) int { return cmp.Compare(a.Point.End, b.Point.End) })
	for _, p := range points {
		if p.Point.End > w.checked {
			w.newest, w.reached = w.checkPoint(p, w.reached)
			w.checked = p.Point.End
			w.totals.points++
		}
	}
}

// checkPoint returns the content of a point and the index of its state, which must be at least from.
func (w *world) checkPoint(p api.Snapshot, from int) (state, int) {
	content := state{}
	for _, v := range p.Volumes {
		data, disk := make([]byte, v.Size), strings.TrimPrefix(v.Name, w.machine+"-")
		testenv.Eventually(w.t, "the provider serves the point", func() error {
			r, err := w.gateway.Client.PointContent(w.t.Context(), w.machine, fmt.Sprint(p.Point.End), v.Name, 0, v.Size)
			if err == nil {
				defer r.Close()
				_, err = io.ReadFull(r, data)
			}
			return err
		})
		c, err := cellsOf(data)
		if disk == excluded.name && !w.old {
			err = errors.New("the disk is excluded")
		}
		if content[disk] = c; err != nil {
			w.t.Fatalf("WRONG POINT %s@%d: %v", v.Name, p.Point.End, err)
		}
	}
	index, err := w.guest.states().find(content, from)
	if err == nil {
		err = w.guest.states().checkRemoved(content)
	}
	if err != nil {
		w.t.Fatalf("WRONG POINT %s@%d %s: %v", w.machine, p.Point.End, p.Name, errors.Join(err, w.compareImages()))
	}
	return content, index
}
