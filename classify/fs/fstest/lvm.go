package fstest

import (
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// LVM's default data offset and extent size, in bytes.
const (
	lvmStart  = 1 << 20
	lvmExtent = 4 << 20
)

// LVM creates a physical volume with LVM's tools, without using the device mapper. The logical
// volume "first" holds the image at the path content and has two segments, with the logical volume
// "second" between them. LVM returns the new image's path and the volume group's name. It needs
// root and loop devices, and skips the test without them.
func LVM(t testing.TB, content string) (path, group string) {
	t.Helper()
	testenv.NeedRoot(t, "use loop devices")
	st, err := os.Stat(content)
	if err != nil {
		t.Fatal(err)
	}

	extents := (st.Size() + lvmExtent - 1) / lvmExtent
	head := extents/2 + 1
	const between = 6
	path = Empty(t, lvmStart+(extents+between+8)*lvmExtent)
	loop := attachLoop(t, path)
	group = "weirtest" + strings.ReplaceAll(loop, "/", "")
	lvm := lvmOn(t, loop)
	lvm("pvcreate", "-y", loop)
	lvm("vgcreate", group, loop)

	create := func(name string, extents int64) {
		lvm("lvcreate", "-an", "-Zn", "-Wn", "-y", group, "-n", name, "-l", strconv.FormatInt(extents, 10))
	}

	create("first", head)
	create("second", between)
	lvm("lvextend", "-l", "+"+strconv.FormatInt(extents-head, 10), group+"/first")
	copyPart(t, path, content, 0, lvmStart, head*lvmExtent)
	copyPart(t, path, content, head*lvmExtent, lvmStart+(head+between)*lvmExtent, (extents-head)*lvmExtent)
	return path, group
}

// SpanningLVM returns three images of 4 MiB that form the volume group "vg". Its logical volume
// "root" was extended from the first onto the second, and "swap" lies on the third. It has the same
// needs as LVM.
func SpanningLVM(t testing.TB) (paths []string) {
	t.Helper()
	testenv.NeedRoot(t, "use loop devices")
	var loops []string
	for i := range 3 {
		paths = append(paths, Empty(t, 4<<20))
		loops = append(loops, attachLoop(t, paths[i]))
	}

	lvm := lvmOn(t, loops...)
	lvm("vgcreate", append([]string{"-s", "1m", "vg"}, loops...)...)
	lvm("lvcreate", "-an", "-Zn", "-Wn", "-n", "root", "-l", "2", "vg", loops[0])
	lvm("lvcreate", "-an", "-Zn", "-Wn", "-n", "swap", "-l", "2", "vg", loops[2])
	lvm("lvextend", "-l", "+2", "vg/root", loops[1])
	return paths
}

func attachLoop(t testing.TB, path string) string {
	t.Helper()
	out, err := exec.Command("losetup", "-f", "--show", path).CombinedOutput()
	if err != nil {
		testenv.Missing(t, "needs a loop device: %s", out)
	}
	loop := strings.TrimSpace(string(out))
	t.Cleanup(func() { _ = exec.Command("losetup", "-d", loop).Run() })
	return loop
}

// lvmOn returns a function that runs a tool of LVM which sees only the given devices.
func lvmOn(t testing.TB, devices ...string) func(name string, args ...string) {
	accepted := `"a|^` + strings.Join(devices, `$|", "a|^`) + `$|"`
	config := `devices { use_devicesfile = 0 filter = [ ` + accepted + `, "r|.*|" ] } backup { backup = 0 archive = 0 }`
	return func(name string, args ...string) {
		t.Helper()
		Tool(t, "lvm2", name, append([]string{"--driverloaded", "n", "--config", config}, args...)...)
	}
}

// copyPart copies up to n bytes from offset from of the file src to offset to of the file dst.
func copyPart(t testing.TB, dst, src string, from, to, n int64) {
	t.Helper()
	in, err := os.Open(src)
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()

	out, err := os.OpenFile(dst, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()

	if _, err := io.Copy(io.NewOffsetWriter(out, to), io.NewSectionReader(in, from, n)); err != nil {
		t.Fatal(err)
	}
}
