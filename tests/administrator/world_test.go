package administrator

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// site holds the things that are too expensive to create for each sequence.
type site struct {
	home, other *virttest.Daemon // the gateway is on the first host
	encrypted   []byte           // a LUKS image of zeros, once one was needed
	totals      totals
}

// world is the VM and the gateway of one sequence. Only the test's goroutine uses it.
type world struct {
	*site
	t       *testing.T
	rand    *rand.Rand
	dir     string
	sockets string // a directory with a short path
	files   int    // the number of names that path has returned

	guest   guest
	host    *virttest.Daemon // where the VM is
	domain  libvirt.Domain
	rom     string
	running bool
	unclear bool     // since the VM last ran, QEMU was killed or libvirt has forgotten why the VM is off
	chain   []string // the images of the system disk, from the base to the top
	second  *disk    // nil if the VM has only its system disk
	later   []string // the names of the other VMs

	protection
}

func newWorld(t *testing.T, s *site) *world {
	w := &world{site: s, t: t, rand: testenv.Rand(t), dir: t.TempDir(), sockets: virttest.Dir(t), host: s.home}
	const halt = 0xf4
	w.rom = w.file("rom", bytes.Repeat([]byte{halt}, 128<<10))
	content := w.randomCells(64)
	w.domain, w.chain = w.newDomain("web"), []string{w.image("qcow2", content)}
	w.guest.rand, w.guest.history = testenv.Rand(t), history{{system.name: content}}
	var writer sync.WaitGroup
	writer.Go(func() {
		if err := w.guest.run(t.Context()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		writer.Wait()
		w.guest.suspend()
		w.totals.states += len(w.guest.states())
		removeVMs(t, w.home)
		removeVMs(t, w.other)
	})
	w.define()
	w.start()
	w.startGateway()
	return w
}

func removeVMs(t *testing.T, host *virttest.Daemon) {
	for _, id := range strings.Fields(host.Virsh(t, "list", "--uuid")) {
		host.Virsh(t, "destroy", id)
	}
	for _, id := range strings.Fields(host.Virsh(t, "list", "--uuid", "--all")) {
		host.Virsh(t, "undefine", id, "--managed-save", "--snapshots-metadata", "--checkpoints-metadata")
	}
}

func (w *world) apply(o operation) {
	w.race()
	o.run(w)
	w.totals.operations++
	if *unprotected {
		w.must(w.compareImages())
	}
	w.passTime()
	if w.periodic > 1 {
		w.periodic--
	} else if w.periodic == 1 {
		w.periodic = 0
		w.protect()
	}
	if w.t.Failed() {
		w.t.FailNow()
	}
}

// passTime lets a whole round, a part of one or none precede the next command.
func (w *world) passTime() {
	switch w.rand.IntN(4) {
	case 0, 1:
		w.settle()
	case 2:
		w.race()
	}
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) coin() bool { return w.rand.IntN(2) == 0 }

func (w *world) upTo(limit time.Duration) time.Duration {
	return time.Duration(w.rand.Float64() * float64(limit))
}

func (w *world) tool(args ...string) string {
	w.t.Helper()
	out, err := harness.Run(w.t.Context(), args...)
	w.must(err)
	return strings.TrimSpace(out)
}

// path returns a new name for a file.
func (w *world) path(extension string) string {
	w.files++
	return filepath.Join(w.dir, fmt.Sprint(w.files, ".", extension))
}

func (w *world) socket() string { return filepath.Join(w.sockets, filepath.Base(w.path("socket"))) }

func (w *world) file(extension string, data []byte) string {
	path := w.path(extension)
	w.must(os.WriteFile(path, data, 0o600))
	return path
}

func (w *world) read(path string) []byte {
	data, err := os.ReadFile(path)
	w.must(err)
	return data
}

func (w *world) randomCells(n int) cells {
	c := make(cells, n)
	for i := range n / 2 {
		c[i] = byte(w.rand.Uint32())
	}
	return c
}

func (w *world) image(format string, content cells, options ...string) string {
	path := w.path(format)
	w.tool(append(append([]string{"qemu-img", "convert", "-f", "raw", "-O", format}, options...), w.file("raw", content.bytes()), path)...)
	return path
}

func (w *world) top() string { return w.chain[len(w.chain)-1] }

func (w *world) now() state { return w.guest.states().last() }

// compareImages checks the test itself: the newest recorded state must equal the images.
func (w *world) compareImages() error {
	defer w.suspendGuest()()
	images := map[string]string{system.name: w.top()}
	if w.second != nil && w.second.image != "" {
		images[w.second.name] = w.second.image
	}
	for name, image := range images {
		if _, err := harness.Run(w.t.Context(), "qemu-img", "compare", "-U", "-F", "raw", image, w.file("raw", w.now()[name].bytes())); err != nil {
			return fmt.Errorf("the recorded state of %s differs from its image: %w", name, err)
		}
	}
	return nil
}

func (w *world) newDomain(name string) libvirt.Domain {
	d := libvirt.Domain{Name: name}
	for i := range d.UUID {
		d.UUID[i] = byte(w.rand.Uint32())
	}
	return d
}

func (w *world) domainXML(d libvirt.Domain, disks string) string {
	return fmt.Sprintf(`<domain type='qemu'><name>%s</name><uuid>%x</uuid><memory unit='MiB'>16</memory>
<os><type arch='x86_64' machine='pc'>hvm</type><loader type='rom'>%s</loader></os>
<devices>%s<controller type='scsi' model='virtio-scsi'/><controller type='usb' model='qemu-xhci'/><memballoon model='none'/></devices></domain>`,
		d.Name, d.UUID, w.rom, disks)
}

func (w *world) define() {
	disks := system.inFile("qcow2", w.top()).xml()
	if w.second != nil {
		disks += w.second.xml()
	}
	w.host.Define(w.t, w.domainXML(w.domain, disks))
}

// virsh runs a command on the VM, which must succeed.
func (w *world) virsh(command string, args ...string) string {
	w.t.Helper()
	args = append([]string{command, w.domain.Name}, args...)
	w.t.Log("  virsh", strings.ReplaceAll(strings.Join(args, " "), w.dir+"/", ""))
	out, err := w.host.TryVirsh(args...)
	if err != nil && needsPause[command] && !*unprotected {
		w.t.Log("  pausing the protection after:", err)
		started := slices.Contains(args, "--wait") && !strings.Contains(err.Error(), "error:")
		err = w.whilePaused(func() error {
			if started {
				w.finishBlockJob(slices.Contains(args, "--pivot"))
				return nil
			}
			out, err = w.host.TryVirsh(args...)
			return err
		})
	}
	if err != nil {
		w.t.Fatalf("FAILED COMMAND: %v", err)
	}
	return out
}

// suspendGuest stops the writes until the result is called.
func (w *world) suspendGuest() (resume func()) {
	w.guest.suspend()
	return w.resumeGuest
}

func (w *world) resumeGuest() {
	if !w.running || w.t.Failed() {
		return
	}
	disks := []disk{system}
	if w.second != nil && w.second.device != "" {
		disks = append(disks, *w.second)
	}
	conn, err := virt.Connect(w.t.Context(), w.host.URI)
	w.must(err)
	w.must(w.guest.resume(conn, w.domain, disks))
}

func (w *world) start() {
	if !w.running {
		w.virsh("start")
		w.running, w.unclear = true, false
		w.resumeGuest()
	}
}

func (w *world) stop() {
	if w.running {
		w.guest.suspend()
		w.t.Log("  virsh destroy --graceful")
		w.virshAsQEMUEnds("destroy", "--graceful")
		w.running = false
	}
}
