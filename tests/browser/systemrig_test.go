package browser

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/appliance/image/firstboot"
	"github.com/weirstor/weir/appliance/image/maintenance"
	"github.com/weirstor/weir/appliance/image/slots"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// systemRig is an appliance that is set up, without a VM. Its daemons, its maintenance service and
// resize2fs are real. The root file system and the boot partition are directories, the data disk is
// a file, and the rig takes the place of systemd.
type systemRig struct {
	t       *testing.T
	root    string
	boot    *slots.Boot
	reboots atomic.Int32

	mu      sync.Mutex
	daemons map[string]*harness.Daemon
}

// newSystemRig returns an appliance without services that runs version 2, and has version 1 for a
// rollback.
func newSystemRig(t *testing.T) *systemRig {
	testenv.Need(t, "mkfs.ext4", "resize2fs")
	r := &systemRig{t: t, root: t.TempDir(), daemons: map[string]*harness.Daemon{}}
	r.write("proc/self/mounts", r.path("disk")+" "+r.path("var/lib/weir")+" ext4 rw 0 0\n")
	r.write("var/lib/weir/appliance/settings.yaml", "instance: test\nroles:\n")

	for i := range 2 {
		r.write(fmt.Sprintf("sys/class/net/eth%d/device", i), "")
		r.write(fmt.Sprintf("sys/class/net/eth%d/address", i), fmt.Sprintf("52:54:00:00:00:0%d\n", i))
	}

	r.run("mkfs.ext4", "-q", r.path("disk"), "256M")

	const env = "# GRUB Environment Block\ncurrent=2\nprevious=1\n"
	r.write("boot/weir/boot.env", env+strings.Repeat("#", 1024-len(env)))
	for _, part := range versionParts {
		r.write("boot/weir/1/"+part, "1")
		r.write("boot/weir/2/"+part, "2")
	}

	r.boot = &slots.Boot{Dir: r.path("boot"), Cmdline: "weir.version=2", Run: r.execute}
	r.serve()
	return r
}

func (r *systemRig) serve() {
	logs := func(pattern string) (text []byte) {
		names, _ := filepath.Glob(r.path(pattern + ".log"))
		for _, name := range names {
			b, _ := os.ReadFile(name)
			text = append(text, b...)
		}
		return text
	}

	machine := &firstboot.Machine{
		Root:      r.root,
		Dev:       r.path("dev"),
		Sys:       r.path("sys"),
		Run:       r.execute,
		Say:       r.t.Logf,
		Own:       func(string) error { return nil },
		Addresses: func(string) []string { return nil },
		Output:    func(_ context.Context, unit string) string { return string(logs(roleOfUnit(unit))) },
	}

	service := &maintenance.Service{
		Machine: machine,
		Boot:    r.boot,
		Log:     func(context.Context, int) ([]byte, error) { return logs("*"), nil },
	}

	l, err := net.Listen("unix", r.path("s"))
	r.check(err)
	ended := make(chan error)
	go func() { ended <- service.Serve(r.t.Context(), l) }()

	r.t.Cleanup(func() {
		err := <-ended
		for role := range r.daemons {
			err = errors.Join(err, r.systemctl("stop", role))
		}
		r.check(err)
	})
}

func (r *systemRig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *systemRig) path(name string) string { return filepath.Join(r.root, name) }

func (r *systemRig) read(name string) string {
	r.t.Helper()
	b, err := os.ReadFile(r.path(name))
	r.check(err)
	return string(b)
}

func (r *systemRig) write(name, content string) {
	r.check(os.MkdirAll(filepath.Dir(r.path(name)), 0o755))
	r.check(os.WriteFile(r.path(name), []byte(content), 0o600))
}

func (r *systemRig) run(args ...string) {
	r.t.Helper()
	_, err := harness.Run(r.t.Context(), args...)
	r.check(err)
}

// add starts a service with these lines as its settings. Its admin port stays the same when it
// restarts.
func (r *systemRig) add(role string, lines ...string) *harness.Daemon {
	const saved = "var/lib/weir/appliance/settings.yaml"
	lines = append(lines, "admin: "+testenv.Address(r.t))
	r.write("etc/weir/"+role+".yaml", strings.Join(lines, "\n"))
	r.write(saved, r.read(saved)+"  "+role+":\n    "+strings.Join(lines, "\n    ")+"\n")
	r.check(r.systemctl("start", role))
	return r.daemon(role)
}

// addNode starts p1 as the first node of a cluster, and issues certificates for p2, gw1 and gw2.
func (r *systemRig) addNode() *harness.Daemon {
	r.run(weirBinary, "cluster", "init", "--out", r.path("certs"), "--nodes", "p1,p2", "--gateways", "gw1,gw2")
	r.write("certs/p1/ca.key", r.read("certs/ca/ca.key"))
	return r.add("provider", "bootstrap: true", "listen: "+testenv.Address(r.t), "certs: "+r.path("certs/p1"))
}

func (r *systemRig) addGateway(name string, standby *systemRig) *harness.Daemon {
	return r.add("gateway", "providers: ['"+standby.daemon("provider").Addresses.Provider+"']", "certs: "+standby.path("certs/"+name),
		"nbd: 'off'", "iscsi: "+testenv.Address(r.t))
}

func (r *systemRig) daemon(role string) *harness.Daemon {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.daemons[role]
}

func roleOfUnit(unit string) string {
	return strings.TrimSuffix(strings.TrimPrefix(unit, "weir-"), ".service")
}

// execute runs the programs of the maintenance service that change only the rig's own files, and
// skips the others.
func (r *systemRig) execute(ctx context.Context, args ...string) (err error) {
	switch args[0] {
	case "systemctl":
		err = r.systemctl(args[1], roleOfUnit(args[len(args)-1]))
	case "resize2fs":
		_, err = harness.Run(ctx, args...)
	case "weir":
		_, err = harness.Run(ctx, append([]string{weirBinary}, args[1:]...)...)
	}
	return err
}

func (r *systemRig) systemctl(verb, role string) error {
	d := r.daemon(role)
	alive := d != nil && d.Alive()
	switch {
	case verb == "reboot":
		r.reboots.Add(1)
	case verb == "is-active" && !alive:
		return errors.New("inactive")
	case verb == "stop" && alive:
		return d.Stop()
	case verb == "restart":
		return errors.Join(r.systemctl("stop", role), r.systemctl("start", role))
	case verb == "start":
		d, err := harness.Spec{
			Binary:  weirBinary,
			Args:    []string{role, "--config", r.path("etc/weir/" + role + ".yaml")},
			MayFail: true,
			Data:    r.path("var/lib/weir/" + role),
			Log:     r.path(role + ".log"),
			Env:     []string{"WEIR_SYSTEM_SOCKET=" + r.path("s")},
		}.Start(r.t.Context())
		if err != nil {
			return err
		}

		r.mu.Lock()
		defer r.mu.Unlock()
		r.daemons[role] = d
	}

	return nil
}

var versionParts = []string{"entry.cfg", "initrd", "vmlinuz", "root.squashfs"}

// updateFile returns an unsigned update that is larger than any body that the API reads into
// memory.
func (r *systemRig) updateFile(version string) []byte {
	files := map[string][]byte{}
	manifest := slots.Manifest{Format: 1, Version: version, Files: map[string]slots.Part{}}
	for i, name := range versionParts {
		files[name] = bytes.Repeat([]byte(version), 1<<(8*i))
		manifest.Files[name] = slots.Part{Bytes: int64(len(files[name])), SHA256: fmt.Sprintf("%x", sha256.Sum256(files[name]))}
	}

	text, err := json.Marshal(manifest)
	r.check(err)
	files[slots.ManifestName] = text

	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, name := range append([]string{slots.ManifestName}, versionParts...) {
		r.check(w.WriteHeader(&tar.Header{Name: name, Size: int64(len(files[name]))}))
		_, err := w.Write(files[name])
		r.check(err)
	}

	r.check(w.Close())
	return out.Bytes()
}

// wantBoot checks which versions the boot loader would start.
func (r *systemRig) wantBoot(current, next, previous string) {
	r.t.Helper()
	env, err := r.boot.Env()
	r.check(err)
	if env.Current != current || env.Next != next || env.Previous != previous || r.read("boot/weir/"+current+"/vmlinuz") != current {
		r.t.Errorf("boot.env has %+v, want current %q, next %q and previous %q", env, current, next, previous)
	}
}
