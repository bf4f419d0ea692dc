package system

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/target/shell"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// tutorialDomain is the reader's VM. It has no network interface, because the test's libvirt has no bridge.
const tutorialDomain = `<domain type='qemu'>
  <name>web</name>
  <memory unit='MiB'>256</memory>
  <os><type arch='x86_64' machine='pc'>hvm</type></os>
  <features><acpi/></features>
  <devices>
    <disk type='file' device='disk'><driver name='qemu' type='raw'/><source file='%s'/><target dev='vda' bus='virtio'/></disk>
    <channel type='unix'><target type='virtio' name='org.qemu.guest_agent.0'/></channel>
  </devices>
</domain>`

type tutorial struct {
	ctx     context.Context
	page    *guide.Reader
	libvirt *virttest.Daemon
}

// TestGuideTutorial follows tutorial.md. The machine that comes back has what was written at the source and at the standby site.
//
//weir:full-only
func TestGuideTutorial(t *testing.T) {
	testenv.Need(t, guest.DiskTools...)
	ctx := testContext(t, 15*time.Minute)
	s := tutorial{ctx, guide.Follow(t, ctx, weirBinary, "tutorial.md"), virttest.Start(t)}
	page := s.page
	page.Dir = virttest.Dir(t)
	page.Replace("/srv/tutorial", page.Dir)
	page.Replace("127.0.0.1:8481", testenv.Address(t))
	page.Replace("127.0.0.1:10810", testenv.Address(t))
	page.Replace("qemu:///system", s.libvirt.URI)
	page.Replace("protect vm ", "protect vm --libvirt "+shell.Word(s.libvirt.URI)+" ")
	page.Replace("migrate domain ", "migrate domain --no-kvm ")
	t.Setenv("LIBVIRT_DEFAULT_URI", s.libvirt.URI)
	t.Setenv("LC_ALL", "C")
	s.startVM(t)

	s.run(t, "mkdir -p", "mkdir standby", "cluster init", "hypervisors", "disk_places", "export")
	s.daemon(t, "p1")
	s.run(t, "export")
	gw1 := s.daemon(t, "gw1")
	page.Await("weir status", 0)

	s.run(t, "protect vm")
	page.Await("protect list", 0)
	s.touch(t, "web", "/root/before")
	s.run(t, "snapshot create", "name:", "networks:", "steps:", "recovery set", "drill", "dumpxml")

	page.Take("kill -KILL")
	if err := gw1.Kill(); err != nil {
		t.Fatal(err)
	}
	s.run(t, "virsh destroy")
	page.Await("weir status", 0)
	s.run(t, "failover --plan")
	s.touch(t, "gw1-web", "/root/after")

	s.run(t, "export")
	s.daemon(t, "gw2")
	s.run(t, "group create", "group restore", "protect vm")
	page.Await("protect list", 0)
	s.run(t, "migrate start", "migrate cutover", "virsh destroy", "migrate domain", "virsh define")
	for _, file := range []string{"/root/before", "/root/after"} {
		s.ask(t, "web", fmt.Sprintf(`{"execute": "guest-file-open", "arguments": {"path": %q}}`, file))
	}
}

func (s tutorial) run(t *testing.T, commands ...string) {
	t.Helper()
	for _, words := range commands {
		s.page.Run(words)
		testenv.Progress(t, "ran %s", words)
	}
}

func (s tutorial) startVM(t *testing.T) {
	t.Helper()
	root, err := harness.Root()
	if err != nil {
		t.Fatal(err)
	}
	image := filepath.Join(s.libvirt.Dir, "web.img")
	if err := (guest.Disk{}).Build(s.ctx, filepath.Join(root, "build", "guest"), image); err != nil {
		t.Fatal(err)
	}
	s.libvirt.Define(t, fmt.Sprintf(tutorialDomain, image))
	s.libvirt.Virsh(t, "start", "web")
}

// daemon starts the page's next daemon, whose command line begins with --data and ends with a redirection.
func (s tutorial) daemon(t *testing.T, name string) *harness.Daemon {
	t.Helper()
	words := s.page.Take("--data " + name)
	args := slices.Concat(words[1:2], words[4:slices.Index(words, "&>")])
	for i, arg := range args {
		if _, err := os.Stat(filepath.Join(s.page.Dir, arg)); err == nil {
			args[i] = filepath.Join(s.page.Dir, arg)
		}
	}
	d := start(t, s.ctx, harness.Spec{Binary: weirBinary, Args: args, Data: filepath.Join(s.page.Dir, name), Log: filepath.Join(s.page.Dir, name+".log")})
	s.page.On(name, d.Data)
	return d
}

// ask repeats a command to a guest's agent until it succeeds.
func (s tutorial) ask(t *testing.T, domain, command string) {
	t.Helper()
	testenv.Eventually(t, command, func() error {
		_, err := harness.Run(s.ctx, "virsh", "--connect", s.libvirt.URI, "qemu-agent-command", domain, command)
		return err
	})
}

// touch does what the reader does in the guest. The second file shows that the sync has ended.
func (s tutorial) touch(t *testing.T, domain, file string) {
	t.Helper()
	script := fmt.Sprintf("mkdir -p /root; touch %s; sync; touch %[1]s.synced", file)
	s.ask(t, domain, fmt.Sprintf(`{"execute": "guest-exec", "arguments": {"path": "/bin/sh", "arg": ["-c", %q]}}`, script))
	s.ask(t, domain, fmt.Sprintf(`{"execute": "guest-file-open", "arguments": {"path": %q}}`, file+".synced"))
}
