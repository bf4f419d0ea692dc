package system

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

var serverPoints = flag.Int("server-points", 20, "recovery points that TestProtectServerUnderFaults checks at least, for each kernel")

// serverWrites is the number of writes per second to each disk. An unlimited writer would use a
// whole processor throughout the test.
const serverWrites = 200

// serverFault is something that happens while a round is open and partly copied. do begins and ends
// with a stalled link.
type serverFault struct {
	name string
	do   func(*serverRig)

	keepsRound    bool // the open round may continue afterwards
	keepsTracking bool // no disk may be read in full afterwards
}

var serverFaults = []serverFault{
	{
		name:          "a killed agent",
		keepsTracking: true,
		do: func(r *serverRig) {
			r.sh(killAgent)
			r.writerContinues()
			r.sh(startAgent)
		},
	},
	{
		name:          "a gateway that was stopped for 10 s",
		keepsRound:    true,
		keepsTracking: true,
		do: func(r *serverRig) {
			r.must(syscall.Kill(r.gateway.PID(), syscall.SIGSTOP))
			defer func() { r.must(syscall.Kill(r.gateway.PID(), syscall.SIGCONT)) }()
			r.link.Set(harness.Trouble{})
			time.Sleep(10 * time.Second)
			r.writerContinues()
			r.link.Set(harness.Trouble{StallTo: true})
		},
	},
	{
		name:          "a killed gateway",
		keepsTracking: true,
		do: func(r *serverRig) {
			r.must(r.gateway.Kill())
			r.writerContinues()
			r.gateway = start(r.t, r.ctx, r.gateway.Spec)
		},
	},
	{
		name:          "a cut link",
		keepsTracking: true,
		do: func(r *serverRig) {
			r.failRound(harness.Trouble{HalfOpen: true, StallTo: true})
		},
	},
	{
		name: "a grown disk",
		do: func(r *serverRig) {
			info, err := os.Stat(r.path("vda"))
			r.must(err)
			size := info.Size() + 1<<20
			r.monitor(fmt.Sprintf("block_resize vda %dB", size))
			r.sh(fmt.Sprintf("until [ $(cat /sys/block/vda/size) = %d ]; do sleep 0.1; done\n", size/512) +
				fmt.Sprintf("dd if=/usr/bin/weir of=/dev/vda bs=512 seek=%d count=1 conv=fsync", size/512-1))
		},
	},
	{
		name: "a killed QEMU and a reboot",
		do: func(r *serverRig) {
			// The guest's root file system is in memory.
			r.must(os.WriteFile(r.path("settings"), []byte(r.sh("cat /etc/weir-protect.json")), 0o600))
			r.files["etc/weir-protect.json"] = r.path("settings")
			r.powerOff()
			r.bootAndWrite()
			r.sh(startAgent)
		},
	},
	{name: "full disks", do: (*serverRig).fillDisks},
}

// TestProtectServerUnderFaults injects each fault during the first copy and during later rounds.
// The server must keep writing, and every recovery point must hold exactly its first writes on both
// disks. Without the consistency rule, that check must fail. The seed chooses one kernel, and `make
// test-vm` uses both.
//
//weir:heavy
func TestProtectServerUnderFaults(t *testing.T) {
	kernels := serverKernels
	if !*vm {
		kernels = []string{serverKernels[newRand(t).IntN(len(serverKernels))]}
	}

	onKernels(t, kernels, func(t *testing.T, recipe guest.Recipe) {
		gateway := upSpec(t)
		if os.Geteuid() == 0 {
			dir := t.TempDir()
			memoryDisk(t, testContext(t, time.Hour), dir)
			gateway.Data = filepath.Join(dir, "data")
		}

		r := newServerRig(t, recipe, gateway, "200ms")
		r.bootAndWrite()
		r.sh(r.enroll)
		testenv.Progress(t, "%.0f s: the server is enrolled", time.Since(r.began).Seconds())
		r.link.Set(harness.Trouble{StallTo: true})
		r.sh(startAgent)
		r.interruptFirstCopy()
		r.interruptRounds()
		t.Log(r.sh("grep -o 'passes=.*' /run/agent.log | sort | uniq -c"))
		r.sh(killWriter + "umount /mnt/vda1 /mnt/nvme0n1")
		r.sameAsDisks("vda", "nvme0n1")
		r.awaitWrites("the last write", 0)
		t.Logf("%d points are consistent", len(r.checked))
		r.switchRuleOff()
	})
}

func (r *serverRig) bootAndWrite() {
	r.boot()
	r.throttle(0, serverWrites)
	r.startWriter()
}

func (r *serverRig) writerContinues() {
	r.t.Helper()
	r.sh(fmt.Sprintf("until [ $(cat /run/written) -gt %d ]; do kill -0 $(cat /run/writer); sleep 0.1; done", r.written()+100))
}

// fillDisks fills a file system of the server and that of the gateway until a round has failed. The
// agent has no scratch disk to fill.
//
// The gateway's log has allocated some megabytes in advance, and a slow guest would need minutes to
// use them up with the numbered writes. The server's file system is therefore filled with new data,
// which the next round has to copy.
func (r *serverRig) fillDisks() {
	r.sh("dd if=/dev/urandom of=/mnt/nvme0n1/filler bs=1M 2>&1 | grep -q 'No space'; sync")
	if os.Geteuid() == 0 {
		r.failRoundAtFullGateway()
	} else {
		r.t.Log("only root can fill the gateway's disk")
		r.sh(killAgent + startAgent)
	}
	r.sh("rm /mnt/nvme0n1/filler")
}

func (r *serverRig) failRoundAtFullGateway() {
	filler, err := os.Create(filepath.Join(filepath.Dir(r.gateway.Data), "filler"))
	r.must(err)
	for size, step := int64(0), int64(64<<20); step >= 4096; {
		if err := syscall.Fallocate(int(filler.Fd()), 0, size, step); err == nil {
			size += step
		} else if err != syscall.EINTR {
			step /= 2
		}
	}
	r.failRound(harness.Trouble{})
	r.must(errors.Join(filler.Close(), os.Remove(filler.Name())))
}

// failRound applies trouble to the link until the agent reports a failed round.
func (r *serverRig) failRound(trouble harness.Trouble) {
	r.t.Helper()
	const failed = "no new recovery point"
	before := r.logged(failed)
	r.link.Set(trouble)
	r.sh(fmt.Sprintf("until [ $(grep -c '%s' /run/agent.log) -gt %d ]; do sleep 0.3; done", failed, before))
	r.writerContinues()
	r.link.Set(harness.Trouble{StallTo: true})
	r.t.Log(r.sh("grep '" + failed + "' /run/agent.log | tail -n 1"))
}

// stallRound stalls the link as soon as a round other than skip has written to the copy, and
// returns that round's ID. The proxy asks the gateway before it forwards anything, so the round
// cannot be sealed in between.
func (r *serverRig) stallRound(skip string) string {
	r.t.Helper()
	gateway, partial := r.gateway.Client, func(p api.Protection) bool { return p.Round != nil && p.Round.ID != skip && p.Round.Written > 0 }
	r.link.Set(harness.Trouble{
		StallTo: true,
		From: func(string) bool {
			p, err := client.Do(r.ctx, gateway, calls.GetProtection, calls.OfMachine{Machine: "db"})
			return err == nil && partial(p)
		},
	})
	defer r.link.Set(harness.Trouble{StallTo: true})
	return r.await("a round is partly copied", partial).Round.ID
}

func (r *serverRig) interruptFirstCopy() {
	var ended string
	for _, f := range serverFaults {
		round := r.stallRound(ended)
		if p, err := r.status(); err != nil || p.Last != nil || p.Point != nil {
			r.t.Fatalf("the first copy has ended before %s: %+v, %v", f.name, p.Last, err)
		}
		if f.do(r); !f.keepsRound {
			ended = round
		}
		if points, err := r.gateway.Client.Snapshots(r.ctx, "db"); len(points) > 0 {
			r.t.Fatalf("after %s, the unfinished first copy is offered as %+v (%v)", f.name, points, err)
		}
		testenv.Progress(r.t, "the first copy has met %s", f.name)
	}

	r.link.Set(harness.Trouble{})
	r.awaitPoint("the interrupted first copy")
}

// interruptRounds injects every fault once for each 125 points, and spreads the points evenly
// between the faults.
func (r *serverRig) interruptRounds() {
	faults := len(serverFaults) * ((*serverPoints + 124) / 125)
	for i := range faults {
		f, before := serverFaults[i%len(serverFaults)], r.comparisons()
		p, err := r.status()
		if r.must(err); p.Round == nil {
			p.Round = new(api.RoundProgress)
		}

		r.stallRound(p.Round.ID) // the seal of this one may be on its way
		f.do(r)
		r.link.Set(harness.Trouble{})
		r.awaitPoint(f.name)

		for len(r.checked) < *serverPoints*(i+1)/faults {
			r.awaitWrites("more writes", r.written()+4*serverWrites)
		}

		if n := r.comparisons() - before; f.keepsTracking && n != 0 {
			r.t.Errorf("after %s, the agent has read %d whole disks", f.name, n)
		}
	}
}

// switchRuleOff detaches the program that marks issued writes, so that the agent sees no conflict
// and accepts every pass. The agent expects a pinned link, and gets a second name for that of
// another program.
func (r *serverRig) switchRuleOff() {
	r.sh(killAgent + "mount /dev/vda1 /mnt/vda1; mount /dev/nvme0n1 /mnt/nvme0n1; cd /sys/fs/bpf/weir-protect; rm link0; ln link1 link0")
	r.throttle(50, serverWrites)
	r.startWriter()
	r.sh(startAgent)
	before, wrong := len(r.checked), 0
	r.inconsistent = func(uint64, error) { wrong++ }

	testenv.Eventually(r.t, "a point is inconsistent without the rule", func() error {
		_, err := r.checkPoints()
		if n := len(r.checked) - before; err == nil && (wrong == 0 || n < *serverPoints/10) {
			err = fmt.Errorf("%d of %d points are inconsistent", wrong, n)
		}
		return err
	})

	r.t.Logf("without the consistency rule, %d of %d points are inconsistent", wrong, len(r.checked)-before)
}
