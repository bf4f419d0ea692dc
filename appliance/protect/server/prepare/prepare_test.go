package prepare

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/server/host"
)

const (
	image      = "/boot/initrd.img-6.1.0-9"
	firstImage = "init\nconf/initramfs.conf\nusr/sbin/lvm\nlib/nvme.ko\n"
	additions  = "lib/virtio_pci.ko\nlib/virtio_blk.ko\nlib/61-weir-copy.rules\n"
)

// fakeServer is a file tree in which an initramfs is the list of its files. Its generator runs
// /hook, and then copies /next.
type fakeServer struct {
	host.Host
	t     *testing.T
	disks []host.Disk
}

func newFakeServer(t *testing.T) *fakeServer {
	root, err := filepath.EvalSymlinks(t.TempDir())
	s := &fakeServer{host.Host{Root: root}, t, []host.Disk{{Device: "nvme0n1", ID: "eui.1"}}}
	s.must(err)
	s.put("/etc/udev/udev.conf", "", "/proc/sys/kernel/osrelease", "6.1.0-9", "/lib/modules/6.1.0-9/x", "", image, firstImage,
		"/sys/class/dmi/id/product_uuid", "source", "/sys/class/net/eno1/device/x", "", "/sys/class/net/eno1/address", "52:54:00:00:00:01",
		"/usr/bin/lsinitramfs", "#!/bin/sh\ncat \"$1\"", "/next", firstImage+additions, "/hook", "",
		"/usr/sbin/mkinitramfs", "#!/bin/sh\ncd '"+root+"' && . ./hook && cp next \"$2\"")
	return s
}

func (s *fakeServer) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// put writes files from pairs of a path and a content.
func (s *fakeServer) put(pairs ...string) {
	for i := 0; i < len(pairs); i += 2 {
		path := s.Path(pairs[i])
		s.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.RemoveAll(path), os.WriteFile(path, []byte(pairs[i+1]), 0o755)))
	}
}

func (s *fakeServer) read(path string) string {
	text, _ := os.ReadFile(s.Path(path))
	return string(text)
}

func (s *fakeServer) expect(path, want string) {
	s.t.Helper()
	if got := s.read(path); got != want {
		s.t.Errorf("%s has %q, want %q", path, got, want)
	}
}

func (s *fakeServer) apply() error {
	_, err := Apply(s.t.Context(), s.Host, s.disks, io.Discard)
	return err
}

func (s *fakeServer) undo() error {
	_, err := Undo(s.t.Context(), s.Host, s.disks)
	return err
}

func (s *fakeServer) useVirtioCard() {
	s.put("/sys/virtio_net", "")
	s.must(os.Symlink(s.Path("/sys/virtio_net"), s.Path("/sys/class/net/eno1/device/driver")))
}

func TestDoubtfulInitramfsIsNotInstalled(t *testing.T) {
	for _, c := range []struct{ path, text, want string }{
		{"/hook", "exit 1", "exit status 1"},
		{"/hook", "echo 'cp: No space left on device'", "a step has failed"},
		{"/next", firstImage, "lacks virtio_pci"},
		{"/next", strings.Replace(firstImage, "nvme", "ahci", 1) + additions, "such as nvme.ko"},
		{"/next", strings.Replace(firstImage, "lvm", "x", 1) + additions, "such as sbin/lvm"},
		{"/hook", "touch -d yesterday ." + image, "another program has changed"},
		{"/etc/crypttab", "root UUID=1 none tpm2-device=auto", "TPM"},
		{"/sys/firmware/efi/efivars/StubInfo-4a67", "", "unified kernel image"},
		{image + ".sig", "", "signed"},
		{"/etc/initramfs/post-update.d/systemd-boot", "", "another place"},
	} {
		s := newFakeServer(t)
		s.put(c.path, c.text)
		if err := s.apply(); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", c.path, err, c.want)
		}
		s.expect(image, firstImage)
		s.must(s.undo())
		s.expect(image, firstImage)
		if exists(s.Path(bootDir)) || exists(s.Path(rulesFile)) {
			t.Errorf("%s: files are left", c.path)
		}
	}
}

func TestRunningAndNewestKernelAreRebuilt(t *testing.T) {
	s := newFakeServer(t)
	for _, release := range []string{"6.1.0-8", "6.1.0-10"} {
		s.put("/lib/modules/"+release+"/x", "", "/boot/initrd.img-"+release, firstImage)
	}

	s.must(s.apply())
	s.expect("/boot/initrd.img-6.1.0-8", firstImage)
	s.expect("/boot/initrd.img-6.1.0-10", firstImage+additions)
	s.expect(image, firstImage+additions)

	s.must(os.Remove(s.Path(image)))
	s.must(Inspect(s.Host, s.disks).Refresh())
	s.expect(originalOf(image), "")
	s.expect(originalOf("initrd.img-6.1.0-10"), firstImage)
}

func TestUndoRestoresOnlyWhatApplyHasReplaced(t *testing.T) {
	s := newFakeServer(t)
	s.put("/proc/cmdline", "root=/dev/nvme0n1p2")
	s.must(s.apply())
	s.must(os.Chtimes(s.Path(image), time.Time{}, time.Now().Add(-time.Hour))) // the rules are now newer
	s.put("/next", firstImage+additions+"second")
	s.must(s.apply())
	s.expect(image, firstImage+additions+"second")
	s.must(s.undo())
	s.expect(image, firstImage)

	s.must(s.apply())
	s.put(image, "built by the system")
	s.must(s.undo())
	s.expect(image, "built by the system")
}

func TestCopyKeepsItsRules(t *testing.T) {
	for _, virtioSource := range []bool{false, true} {
		s := newFakeServer(t)
		if virtioSource {
			s.useVirtioCard()
		}

		s.must(errors.Join(s.apply(), s.apply()))
		rules, serial := s.read(rulesFile), Inspect(s.Host, s.disks).Serial("nvme0n1")
		s.put("/sys/class/dmi/id/product_uuid", "copy")

		if !virtioSource {
			s.disks = []host.Disk{{Device: "vda", ID: serial}}
		}

		state, device := Inspect(s.Host, s.disks), s.disks[0].Device
		s.must(state.Refresh())
		if applied, undone := s.apply(), s.undo(); !errors.Is(applied, api.ErrConflict) || !errors.Is(undone, api.ErrConflict) {
			t.Errorf("in a copy: %v, %v", applied, undone)
		}
		if state.Serial(device) != serial || !state.Links("/dev/nvme0n1p2", []string{device}) || !state.Names("eno1") {
			t.Error("a copy of the copy would lose its names")
		}

		s.expect(rulesFile, rules)
		s.expect(image, firstImage+additions)
	}
}

func TestRefreshFollowsTheHardware(t *testing.T) {
	s := newFakeServer(t)
	s.must(s.apply())
	s.disks = append(s.disks, host.Disk{Device: "sda"}, host.Disk{Device: "vdb"})
	s.put("/sys/class/net/a\"b/device/x", "", "/sys/class/net/a\"b/address", "52:54:00:00:00:02")
	state := Inspect(s.Host, s.disks)
	s.must(state.Refresh())
	if rules := s.read(rulesFile); !strings.Contains(rules, `SYMLINK+="sda%n"`) || strings.Contains(rules, "vdb") || strings.Contains(rules, `a"b`) {
		t.Errorf("the rules:\n%s", rules)
	}
	s.must(errors.Join(s.undo(), state.Refresh()))
	s.expect(rulesFile, "")
}
