//weir:race-soak-only

package resumable

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// The daemons of a site.
const (
	node    = "p1"
	home    = "gw1"
	standby = "gw2"
)

const (
	diskBytes = 2 << 20
	dataBytes = 8 << 30 // of a daemon's own file system, which takes memory only for its files
)

var buildOnce = sync.OnceValues(func() (string, error) { return harness.Build(context.Background()) })

// site has a node, a gateway at home, and possibly another gateway. They protect either the volume
// ds or the VM web.
type site struct {
	*testing.T
	binary, dir string
	link        *harness.Proxy // carries all calls to the node
	daemons     map[string]*harness.Daemon
	vm          *vmtest.VM

	model []byte // the latest content
	good  []byte // the content of the snapshot good
}

// newSite starts the node and the home gateway. The daemon small, if one is named, gets a file
// system of its own.
func newSite(t *testing.T, small string) *site {
	testenv.Need(t, "qemu-io", "qemu-img")
	binary, err := buildOnce()
	s := &site{T: t, binary: binary, dir: t.TempDir(), daemons: map[string]*harness.Daemon{}}
	s.must(err)
	s.must(os.Mkdir(s.path("standby"), 0o700))

	if small != "" {
		s.mountDisk(small)
	}

	address := testenv.Address(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	s.link = harness.NewProxy(listener, func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", address) })
	t.Cleanup(func() { _ = s.link.Close() })

	s.tool(binary, "cluster", "init", "--out", s.path("certs"), "--nodes", node, "--gateways", home+","+standby)
	s.start(node, "provider", "--listen", address, "--advertise", s.link.Addr(), "--bootstrap", "--replicas", "1")
	s.startGateway(home)
	return s
}

// otherFiles is the directory of another program in a daemon's file system. A pair does not mirror
// it.
const otherFiles = "/lost+found"

// mountDisk gives a daemon a file system of its own.
func (s *site) mountDisk(name string) {
	testenv.NeedRoot(s.T, "mount a file system")
	s.must(os.Mkdir(s.path(name), 0o700))
	s.must(syscall.Mount("tmpfs", s.path(name), "tmpfs", 0, fmt.Sprint("mode=700,size=", dataBytes)))
	s.Cleanup(func() { s.must(syscall.Unmount(s.path(name), syscall.MNT_DETACH)) })
	s.must(os.Mkdir(s.path(name+otherFiles), 0o700))
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *site) tool(args ...string) {
	s.Helper()
	_, err := harness.Run(s.Context(), args...)
	s.must(err)
}

func (s *site) start(name string, args ...string) {
	s.Helper()
	args = append(args, "--certs", s.path("certs/"+name), "--admin", "127.0.0.1:0")
	s.launch(name, harness.Spec{
		Binary:  s.binary,
		Args:    args,
		Data:    s.path(name),
		Log:     s.path(name + ".log"),
		MayFail: true,
	})
}

func (s *site) startGateway(name string) {
	s.Helper()
	s.start(name, "gateway", "--providers", s.link.Addr(), "--nbd", "off", "--iscsi", testenv.Address(s.T), "--epoch", "100ms")
}

func (s *site) restart(name string) {
	s.Helper()
	s.launch(name, s.daemons[name].Spec)
}

func (s *site) launch(name string, spec harness.Spec) {
	s.Helper()
	d, err := spec.Start(s.Context())
	s.must(err)
	s.daemons[name] = d
	s.Cleanup(func() {
		_ = d.Kill()
		if s.Failed() && s.daemons[name] == d {
			s.Logf("log of %s:\n%s", name, d.LogTail())
		}
	})
}

// command is a command line of weir, whose words are separated by spaces, and the daemon at which
// it runs.
type command struct{ at, words string }

func (s *site) try(ctx context.Context, c command) (string, error) {
	data := s.path(c.at)
	if d := s.daemons[c.at]; d != nil { // after a takeover, it is that of the partner
		data = d.Data
	}
	return harness.Run(ctx, append(strings.Fields(s.binary+" "+c.words), "--data", data)...)
}

func (s *site) weir(at, words string) {
	s.Helper()
	_, err := s.try(s.Context(), command{at, words})
	s.must(err)
}

// shows repeats a command until its output has a text.
func (s *site) shows(at, words, text string) {
	s.Helper()
	testenv.Eventually(s.T, text, func() error {
		if out, err := s.try(s.Context(), command{at, words}); !strings.Contains(out, text) {
			return fmt.Errorf("weir %s: %s%v", words, out, err)
		}
		return nil
	})
}

// addVolume creates the volume ds with a standby disk and the snapshot good, and then writes to it
// again.
func (s *site) addVolume() {
	s.weir(home, "volume create ds 2M")
	s.weir(home, "disk add ds raw "+s.standbyFile())
	s.write(home)
	s.good = s.model
	s.weir(home, "snapshot create ds@good")
	s.write(home)
}

func (s *site) standbyFile() string { return s.path("standby/ds.img") }

func (s *site) addStandbyGateway() {
	s.startGateway(standby)
	s.weir(node, "cluster site standby gw2 --node p1")
}

// loseHome stops the home gateway. The node would need 15 seconds to notice a kill.
func (s *site) loseHome() {
	s.must(s.daemons[home].Stop())
	s.shows(node, "status", "gw1 was stopped")
}

// change gives the model new content, and returns a file that has it.
func (s *site) change() string {
	s.model = make([]byte, diskBytes)
	_, _ = rand.Read(s.model[:diskBytes/8]) // never fails
	s.must(os.WriteFile(s.path("model"), s.model, 0o600))
	return s.path("model")
}

// write gives ds new content at a gateway, and waits until the standby site has it.
func (s *site) write(at string) {
	s.Helper()
	v, err := s.daemons[at].Client.Volume(s.Context(), "ds")
	s.must(err)
	s.tool("qemu-io", "-f", "raw", v.Attach.ISCSI, "-c", fmt.Sprint("write -s ", s.change(), " 0 ", diskBytes/8))
	s.weir(at, "wait ds")
}

// addVM protects the running VM web, takes the snapshot good, and then lets the guest write again.
func (s *site) addVM() {
	s.vm = vmtest.New(s.T, vmtest.Options{
		Name:    "web",
		Libvirt: virttest.Start(s.T),
		Formats: []string{"raw"},
		Size:    diskBytes,
	})

	s.tool("cp", s.change(), s.vm.Images[0])
	s.good = bytes.Clone(s.model)
	s.vm.Start()
	s.weir(home, s.protectVM()+" --every 1h --standby "+s.path("standby"))
	s.shows(home, "machine list", "protected")
	s.weir(home, "snapshot create web-hda@good")
	_, _ = rand.Read(s.model[:4096]) // never fails
	_, err := s.vm.Disk(0).WriteAt(s.model[:4096], 0)
	s.must(err)
	s.weir(home, "snapshot create web-hda@later")
}

// prepareAdoption protects the VM web, adds a second gateway to its site, and stops the first one.
func (s *site) prepareAdoption() {
	s.addVM()
	s.startGateway(standby)
	s.weir(node, "cluster site home gw1 gw2")
	s.shows(node, "machine list --json", `"identity"`) // a gateway reports the UUID up to a second after the first round
	s.loseHome()
}

func (s *site) protectVM() string {
	return "protect vm web --libvirt " + s.vm.Libvirt.URI + " --scratch " + s.vm.Scratch + ":64M"
}

// volumeHas compares the volume ds of a gateway, as a host reads it, with want.
func (s *site) volumeHas(at string, want []byte) error {
	v, err := s.daemons[at].Client.Volume(s.Context(), "ds")
	if err != nil {
		return err
	}
	return s.uriHas(v.Attach.ISCSI, want)
}

func (s *site) uriHas(uri string, want []byte) error {
	if _, err := harness.Run(s.Context(), "qemu-img", "convert", "-f", "raw", uri, s.path("read")); err != nil {
		return err
	}
	return fileHas(s.path("read"), want)
}

// pointHas compares a recovery point, given as VOLUME@POINT, with want.
func (s *site) pointHas(point string, want []byte) error {
	_ = os.Remove(s.path("point.raw")) // the export reports a file that is in its way
	if _, err := s.try(s.Context(), command{node, "snapshot export " + point + " " + s.path("point.raw")}); err != nil {
		return err
	}
	return fileHas(s.path("point.raw"), want)
}

func fileHas(path string, want []byte) error {
	got, err := os.ReadFile(path)
	if err == nil && !bytes.Equal(got, want) {
		return fmt.Errorf("%s differs from the model", path)
	}
	return err
}

// fill lets another program take every free byte of a daemon's file system. That is shrunk first,
// to save memory.
func (s *site) fill(name string) {
	s.Helper()
	testenv.Eventually(s.T, "the file system has shrunk", func() error {
		var fs syscall.Statfs_t
		s.must(syscall.Statfs(s.path(name), &fs))
		return s.resize(name, int64(fs.Blocks-fs.Bfree)*fs.Bsize+1<<20)
	})
	s.takeFreeSpace(name)
}

func (s *site) takeFreeSpace(name string) {
	s.Helper()
	f, err := os.OpenFile(s.path(name+otherFiles+"/other-program"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	s.must(err)
	defer f.Close()
	for err == nil {
		_, err = f.Write(make([]byte, 1<<20))
	}
	if !errors.Is(err, syscall.ENOSPC) {
		s.Fatal(err)
	}
}

// free undoes fill.
func (s *site) free(name string) { s.must(s.resize(name, dataBytes)) }

func (s *site) resize(name string, size int64) error {
	return syscall.Mount("tmpfs", s.path(name), "tmpfs", syscall.MS_REMOUNT, fmt.Sprint("size=", size))
}
