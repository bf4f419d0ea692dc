package image

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestOnlyTheOwnBootPartitionIsACandidate runs the initramfs's script with BusyBox on files that
// are formatted like the boot partition.
func TestOnlyTheOwnBootPartitionIsACandidate(t *testing.T) {
	const (
		own   = "3f2b8c1e-5d47-4a90-b6e3-0c9d7a1f4e25"
		other = "9a6e0d33-71bc-4f08-8e52-d4b1c7f2a690"
	)

	testenv.Need(t, "busybox", "mkfs.vfat", "mcopy")
	t.Setenv("MTOOLS_SKIP_CHECK", "1")
	root, err := harness.Root()
	s := &site{t: t, dir: t.TempDir()}
	s.must(err)

	partition := func(name, label, variables string) string {
		path := filepath.Join(s.dir, name)
		s.run("mkfs.vfat", "-F", "32", "-n", label, "-C", path, "1048576")
		env := "# GRUB Environment Block\ncurrent=1\n" + variables
		s.run("mcopy", "-i", path, s.write("loader", strings.Repeat("x", 1<<20)), s.write("boot.env", env+strings.Repeat("#", 1024-len(env))), "::")
		return path
	}

	system := partition("system", "WEIR-BOOT", "data="+own+"\n")
	fresh := partition("fresh", "WEIR-BOOT", "")
	foreign := partition("foreign", "WEIR-BOOT", "data="+other+"\n")
	all := []string{s.write("empty", ""), filepath.Join(s.dir, "gone"), partition("unlabelled", "EFI", "data="+own+"\n"), fresh, foreign, system}

	// As in the initramfs, all programs are those of BusyBox.
	programs := filepath.Join(s.dir, "bin")
	s.must(os.Mkdir(programs, 0o700))
	s.run("busybox", "--install", "-s", programs)

	for uuid, want := range map[string][]string{own: {system}, own[:8]: nil, "": {fresh, foreign, system}} {
		command := []string{"env", "PATH=" + programs, "sh", filepath.Join(root, "appliance/image/builder/candidates.sh"), uuid}
		if got := strings.Fields(s.run(slices.Concat(command, all)...)); !slices.Equal(got, want) {
			t.Errorf("with the UUID %q, the candidates are %q, want %q", uuid, got, want)
		}
	}
}
