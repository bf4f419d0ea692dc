package system

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/remote"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

var serverFigures = flag.Bool("server-figures", false, "run TestProtectedServerFigures, which logs the costs of protecting a server")

const serverImageBytes = 128 << 20

// TestProtectedServerFigures logs measurements, and checks that each measured copy is right.
//
//weir:full-only
func TestProtectedServerFigures(t *testing.T) {
	if !*serverFigures {
		t.Skip("needs the flag -server-figures")
	}

	r := newServerRig(t, guest.Default, upSpec(t), "1h")
	r.addProgram("measure")
	image := make([]byte, serverImageBytes)
	halfCompressible(image, rand.New(rand.NewPCG(1, 1)))
	r.createDisk("vdb", image, serverImageBytes)
	r.createDisk("vdc", nil, 10<<30)
	r.createDisk("vdd", nil, 1<<40)

	var args []string
	for _, name := range []string{"vdb", "vdc", "vdd"} {
		args = append(args, "-drive", r.drive(name), "-device", "virtio-blk-pci,drive="+name)
	}

	volume := fmt.Sprint("v:", serverImageBytes)
	plain, secure := start(t, r.ctx, upSpec(t, "--volume", volume)), start(t, r.ctx, upSpec(t, "--volume", volume, "--nbd-tls", "require"))
	r.files["certs/ca-cert.pem"] = filepath.Join(secure.Data, "nbd-tls", "ca.crt")
	r.boot(args...)

	for _, m := range []struct {
		name    string
		measure func()
	}{
		{"first copy and link", func() { r.measureFirstCopy(plain, secure); r.measureLink(plain) }},
		{"write rate", r.measureWriteRate},
		{"rounds", func() { r.measureRound("vdc", 10<<30); r.measureRound("vdd", 1<<40); r.measureMemory("vdd") }},
	} {
		t.Run(m.name, func(t *testing.T) {
			defer func(outer *testing.T) { r.t = outer }(r.t)
			r.t = t
			m.measure()
		})
	}
}

// install removes the previous agent, and installs one for some disks under a new name. It connects
// without the proxy.
func (r *serverRig) install(machine string, disks ...string) {
	r.uninstall()
	r.enrollAs(machine, "1h", r.gateway.Addresses.Admin)
	r.sh(r.enroll + " --disk /dev/" + strings.Join(disks, " --disk /dev/"))
}

func (r *serverRig) uninstall() {
	r.sh("if [ -e /run/agent ]; then " + killAgent + "rm /run/agent; weir protect server --remove; fi")
}

// measureFirstCopy times each copy from its first read until the provider has it.
func (r *serverRig) measureFirstCopy(plain, secure *harness.Daemon) {
	overNBD := func(d *harness.Daemon, uri string) float64 {
		began := time.Now()
		r.sh("measure copy /dev/vdb " + fmt.Sprintf(uri, portOf(r.t, d.Addresses.NBD)))
		weir(r.t, r.ctx, d, "wait", "v")
		return time.Since(began).Seconds()
	}

	r.sh("echo 10.0.2.2 localhost >/etc/hosts") // the name in the certificate
	unencrypted, encrypted := overNBD(plain, "nbd://10.0.2.2:%s/v"), overNBD(secure, "nbds://localhost:%s/v?tls-certificates=/certs")
	r.install("image", "vdb")
	r.sh(startAgent)
	began := r.await("the first copy has begun", func(p api.Protection) bool { return p.Round != nil }).Round.Began
	r.await("the first copy is complete", func(p api.Protection) bool { return p.Point != nil })
	firstCopy := time.Since(began).Seconds()
	r.sameAsDisks("vdb")
	r.t.Logf("%d MiB: %.1f s as a first copy, %.1f s over NBD with TLS (ratio of the rates %.2f), %.1f s without TLS (%.2f)",
		serverImageBytes>>20, firstCopy, encrypted, encrypted/firstCopy, unencrypted, unencrypted/firstCopy)
}

// measureLink makes the same scattered writes to the protected disk and to an attached volume, with
// a recovery point after every 200.
func (r *serverRig) measureLink(attached *harness.Daemon) {
	workload := func(d *harness.Daemon, group, device string) float64 {
		var sent []float64
		for i := range 6 {
			if i > 0 {
				r.sh(fmt.Sprint("measure scatter ", device, " ", i))
			}
			_, err := d.Client.CreateSnapshot(r.ctx, group, fmt.Sprint("link", i))
			r.must(err)
			status, err := d.Client.Status(r.ctx)
			r.must(err)
			g, _ := status.Group(group)
			sent = append(sent, float64(g.Wire.SentBytes))
		}

		return sent[len(sent)-1] - sent[0]
	}

	r.sh("nbd-client -N v 10.0.2.2 " + portOf(r.t, attached.Addresses.NBD) + " /dev/nbd0")
	direct, protected := workload(attached, api.DefaultGroup, "/dev/nbd0"), workload(r.gateway, r.machine, "/dev/vdb")
	r.sh("nbd-client -d /dev/nbd0")
	last, err := r.status()
	r.must(err)
	sameAsVolume(r.t, attached, "v", r.path("vdb"))
	r.sameAsDisks("vdb")
	r.t.Logf("bytes on the link: %.0f for an attached volume, %.0f for the server; ratio %.2f; the last 200 writes sent %d bytes to the gateway",
		direct, protected, protected/direct, last.Last.Written)
}

// measureWriteRate alternates between an unprotected and a protected server.
func (r *serverRig) measureWriteRate() {
	var unprotected, protected []float64

	sample := func(rates *[]float64) {
		r.startWriter()
		for range 5 {
			from, began := r.written(), time.Now()
			time.Sleep(600 * time.Millisecond)
			*rates = append(*rates, float64(r.written()-from)/time.Since(began).Seconds())
		}
		r.sh(killWriter)
	}

	for i := range 3 {
		r.uninstall()
		sample(&unprotected)
		r.install(fmt.Sprint("rate", i), "vda", "nvme0n1")
		r.sh(startAgent)
		r.await("the first copy is complete", func(p api.Protection) bool { return p.Point != nil })
		sample(&protected)
	}

	r.t.Logf("writes per second: %.0f unprotected, %.0f between rounds; ratio of the medians %.2f", unprotected, protected, medianOf(protected)/medianOf(unprotected))
}

// measureRound times rounds on an empty disk. A round without writes is a correct copy of that
// disk, so the test seals one itself, and spares the guest from reading all of it.
func (r *serverRig) measureRound(disk string, size int64) {
	r.install("sparse"+disk, disk)
	r.sh(startAgent)
	r.await("change tracking has started", func(p api.Protection) bool { return p.Round != nil })
	r.sh(killAgent)

	gateway := remote.Target{Client: r.gateway.Client}
	round, err := gateway.BeginRound(r.ctx, r.machine, api.RoundBegin{
		Identity: r.sh("cat /sys/class/dmi/id/product_uuid"),
		Disks:    []api.SourceDisk{{Name: disk, Size: size, BlockSize: 512}},
	})
	r.must(err)
	_, err = gateway.SealRound(r.ctx, r.machine, round.ID, api.RoundSeal{})
	r.must(err)
	r.sh(fmt.Sprintf("measure adopt %s %d $(cat /sys/block/%s/diskseq)\n", round.ID, size, disk) + startAgent)
	r.snapshot()

	var rounds, snapshots []float64
	for i := range int64(11) {
		r.sh(fmt.Sprintf("dd if=/dev/vdb of=/dev/%s bs=4096 skip=%d seek=%d count=1 conv=fsync", disk, i, size/4096/11*(i+1)-1))
		began := time.Now()
		r.snapshot()
		snapshots = append(snapshots, time.Since(began).Seconds())
		p, err := r.status()
		if r.must(err); p.Last.Written != 64<<10 || p.Last.Compare != "" {
			r.t.Errorf("the round was %+v, want one chunk", p.Last)
		}
		rounds = append(rounds, p.Last.Seconds)
	}

	testenv.Progress(r.t, "%d GiB: a round with one write takes %.3f s (longest %.3f s), and %.3f s from the request until the provider has it; %s",
		size>>30, medianOf(rounds), slices.Max(rounds), medianOf(snapshots), r.agentMemory())
}

// measureMemory changes more data than the agent's buffer holds.
func (r *serverRig) measureMemory(disk string) {
	r.sh("dd if=/dev/vdb of=/dev/" + disk + " bs=1M iflag=direct oflag=direct")
	r.snapshot()
	p, err := r.status()
	if r.must(err); p.Last.Written != serverImageBytes {
		r.t.Errorf("the round was %+v, want %d bytes", p.Last, serverImageBytes)
	}
	r.t.Logf("after a round of %d MiB: %s", serverImageBytes>>20, r.agentMemory())
}

func (r *serverRig) agentMemory() string {
	return strings.Join(strings.Fields(r.sh("grep -E 'VmHWM|VmRSS|Rss' /proc/$(cat /run/agent)/status")), " ")
}
