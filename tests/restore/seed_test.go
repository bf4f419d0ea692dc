package restore

import (
	"bytes"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/testenv"
)

// scatter overwrites one block in a hundred, and returns the bytes that it has changed.
func (c disks) scatter(seed byte) (changed int64) {
	source := rand.NewChaCha8([32]byte{seed})
	for _, content := range c {
		blocks := len(content) / leaf.BlockSize
		for _, block := range rand.New(source).Perm(blocks)[:blocks/100] {
			source.Read(content[block*leaf.BlockSize:][:leaf.BlockSize])
			changed += leaf.BlockSize
		}
	}
	return changed
}

// allocated returns the space of the files below dir. It ignores those that disappear meanwhile.
func allocated(dir string) (n int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			n += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return nil
	})
	return n
}

// The VM has no local copy, and more data than its gateway may hold at once.
//
//weir:extra
func TestGuideSeed(t *testing.T) {
	const size, data = 64 << 20, 128 << 20
	s, content, usb, standby := startSite(t), disks{random(1, size), random(2, size)}, t.TempDir(), t.TempDir()
	s.VM = vmtest.New(t, vmtest.Options{
		Name:    "web",
		Libvirt: virttest.Start(t),
		Formats: []string{"qcow2", "raw"},
		Size:    size,
	})

	s.fill(content)
	s.Tool("qemu-img", "convert", "-U", "-O", "qcow2", s.Images[0], usb+"/web.qcow2")
	s.Tool("qemu-img", "convert", "-U", s.Images[1], usb+"/web-data.raw")
	carried, changed := bytes.Clone(content[1]), content.scatter(3)
	s.fill(content)

	var before int64
	checkLink := func(step string) {
		sent := s.link.total() - before
		t.Logf("%s: %d bytes on the link for %d changed bytes; the rest is %.2f%% of the data", step, sent, changed, float64(sent-changed)*100/data)
		if sent-changed > data/200 {
			t.Errorf("%s has sent more than 0.5%% of the data besides the changes", step)
		}
	}

	r := guide.Follow(t, t.Context(), s.binary, "seed.md")
	r.On("p1", s.node.Data)
	r.On("gw1", s.gateway.Data)

	for page, here := range map[string]string{
		"/mnt/usb":       usb,
		"web-vda":        "web-hda",
		"web-vdb":        "web-hdb",
		"protect vm web": "protect vm web --every 1h --local-copy none --libvirt '" + s.Libvirt.URI + "' --scratch " + s.Scratch + ":64M --standby " + standby,
	} {
		r.Replace(page, here)
	}

	if out, err := s.try(s.node, "seed", "add", usb+"/missing"); err == nil || !strings.Contains(out+err.Error(), "below /mnt") {
		t.Errorf("a missing image: %v\n%s", err, out)
	}

	empty := allocated(s.node.Data)
	r.Run("seed add")
	hashes := allocated(filepath.Join(s.node.Data, "seeds"))
	if hashes > data/300 {
		t.Errorf("the seeds take %d bytes", hashes)
	}

	before = s.link.total()
	r.Run("protect vm")
	s.await("the first copy is complete", func(p api.Protection) bool { return p.Point != nil })
	s.weir("wait", "web-hda")
	s.weir("wait", "web-hdb")
	checkLink("the first copy")
	r.Await("seed list", 0)
	testenv.Until(t, "the node holds the data once", func() bool { return allocated(s.node.Data)-empty < data*3/2 })
	t.Logf("the node has grown by %d KiB for the seeds, and by %d MiB for %d MiB of data", hashes>>10, (allocated(s.node.Data)-empty)>>20, data>>20)
	s.Tool("qemu-img", "compare", "-U", s.Images[0], standby+"/web-hda.raw")
	s.Tool("qemu-img", "compare", "-U", s.Images[1], standby+"/web-hdb.raw")

	if !bytes.Equal(s.read(usb+"/web-data.raw"), carried) {
		t.Error("the carried image was changed")
	}

	if _, err := s.try(s.node, "seed", "add", usb+"/web-data.raw"); err != nil {
		t.Fatal(err)
	}
	if out, err := s.try(s.node, "disk", "add", "web-hdb", "raw", usb+"/web-data.raw", "--policy", "resync"); err == nil || !strings.Contains(out+err.Error(), "weir seed delete 3") {
		t.Errorf("a seed as a standby disk: %v\n%s", err, out)
	}

	_, err := s.try(s.node, "seed", "delete", "3")
	s.must(err)
	r.Run("disk add")
	s.weir("wait", "web-hdb")
	s.Tool("qemu-img", "compare", "-U", s.Images[1], usb+"/web-data.raw")

	testenv.Progress(t, "the way home")
	r.Run("snapshot export")
	r.Run("snapshot export")
	changed = content.scatter(4)
	s.change(content)
	s.weir("snapshot", "create", "web-hda@later")
	s.weir("wait", "web-hda")
	s.Libvirt.Virsh(t, "undefine", "web")

	for _, image := range s.Images {
		s.must(os.Remove(image))
	}

	r.Run("seed add")
	before = s.link.total()
	r.Run("restore")
	checkLink("the restore")
	s.want("web", content)
	r.Run("seed delete")
	r.Run("seed delete")
}
