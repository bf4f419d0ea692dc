package points

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/transfer/filetree"
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/classify/origin"
	"github.com/weirstor/weir/tests/testenv"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// archiveOf returns the archive of a path in an image. Its top entry is called "top".
func archiveOf(t *testing.T, image, path string) []byte {
	t.Helper()
	info, err := os.Stat(image)
	must(t, err)
	files, err := origin.OpenFiles(t.Context(), fstest.Open(t, image), info.Size())
	must(t, err)

	top, err := files.Find(t.Context(), path)
	if top == nil {
		t.Fatalf("%s is missing: %v", path, err)
	}

	var b bytes.Buffer
	must(t, writeArchive(t.Context(), &b, files, top, "top"))
	return b.Bytes()
}

func setTimes(t *testing.T, path string, sec, nsec int64) {
	t.Helper()
	must(t, unix.UtimesNanoAt(unix.AT_FDCWD, path, []unix.Timespec{{Sec: 1e9}, {Sec: sec, Nsec: nsec}}, unix.AT_SYMLINK_NOFOLLOW))
}

// addContentCases creates the files that every supported file system can hold.
func addContentCases(t *testing.T, dir string) {
	at := func(name string) string { return filepath.Join(dir, name) }
	must(t, os.MkdirAll(at("many/"+strings.Repeat("d", 200)), 0o755))
	for i := range 150 {
		must(t, os.WriteFile(at(fmt.Sprintf("many/file-with-a-rather-long-name-%03d", i)), bytes.Repeat([]byte{byte(i)}, i*37), 0o644))
	}

	for _, name := range []string{"two\nlines", " blanks ", "Données", "-rf", `back\slash`, "many/" + strings.Repeat("d", 200) + "/" + strings.Repeat("x", 255)} {
		must(t, os.WriteFile(at(name), []byte(name), 0o644))
	}

	must(t, os.WriteFile(at("large"), bytes.Repeat([]byte("0123456789abc"), 200_000), 0o644), os.Link(at("large"), at("many/hard")))
	must(t, os.WriteFile(at("zeroes"), make([]byte, 128<<10), 0o644), os.WriteFile(at("hole"), nil, 0o644), os.Truncate(at("hole"), 3<<20))
	f, err := os.Create(at("sparse"))
	must(t, err)

	for i := range int64(20) {
		_, err := f.WriteAt(bytes.Repeat([]byte{'s'}, 64<<10), (2*i+1)<<18)
		must(t, err)
	}

	must(t, f.Truncate(11<<20+5), f.Close())
	setTimes(t, at("large"), 1580702700, 123456700)
	setTimes(t, at("many"), 86400, 100)
}

// addUnixCases creates owners, modes, links, devices and extended attributes.
func addUnixCases(t *testing.T, dir string, largeValues bool) {
	at := func(name string) string { return filepath.Join(dir, name) }
	long := strings.Repeat("\xe9", 120)
	for _, name := range []string{"caf\xe9", "caf\xe8", long, "setuid", "attributes", "acl", "old"} {
		must(t, os.WriteFile(at(name), []byte(name), 0o640))
	}

	must(t, os.Chown(at("setuid"), 70000, 3_000_000), unix.Chmod(at("setuid"), 0o6754))
	must(t, os.Mkdir(at("closed"), 0o700), os.Link(at(long), at("closed/link")), os.Chown(at("closed"), 33, 33), unix.Chmod(at("closed"), 0o1500))
	must(t, os.Symlink("../outside", at("relative")), os.Symlink("/etc/hostname", at("absolute")), os.Symlink(strings.Repeat("long/", 200), at("far")),
		os.Lchown(at("relative"), 5, 6), unix.Lsetxattr(at("relative"), "trusted.on-link", []byte("yes"), 0), os.Link(at("relative"), at("relative2")))
	must(t, unix.Mkfifo(at("fifo"), 0o620), unix.Mknod(at("char"), unix.S_IFCHR|0o600, int(unix.Mkdev(1, 3))),
		unix.Mknod(at("block"), unix.S_IFBLK|0o660, int(unix.Mkdev(500, 70000))))

	acl := fs.EncodeACL([]fs.ACLEntry{{Tag: 1, Permissions: 6}, {
		Tag:         2,
		Permissions: 4,
		ID:          1234,
	}, {Tag: 4}, {
		Tag:         8,
		Permissions: 6,
		ID:          99,
	},
		{Tag: 0x10, Permissions: 6}, {Tag: 0x20}})

	capability := append([]byte{1, 0, 0, 2, 0, 0x20}, make([]byte, 14)...)
	must(t, unix.Setxattr(at("acl"), fs.AccessACL, acl, 0), unix.Setxattr(at("many"), fs.DefaultACL, acl, 0),
		unix.Setxattr(at("setuid"), "security.capability", capability, 0), unix.Setxattr(at("old"), "user.a=b%3D", []byte("\x00\n\xff"), 0),
		unix.Setxattr(at("old"), "user.empty", nil, 0), unix.Setxattr(at("large"), "user.in-block", bytes.Repeat([]byte("v"), 600), 0))

	if largeValues {
		must(t, unix.Setxattr(at("attributes"), "user.large", bytes.Repeat([]byte("0123456"), 3000), 0))
		for i := range 25 {
			must(t, unix.Setxattr(at("attributes"), fmt.Sprint("user.n", i), bytes.Repeat([]byte{byte(i)}, 60), 0))
		}
	}

	setTimes(t, at("old"), -86400, 250_000_000)
	setTimes(t, at("relative"), 1e9, 7)
	setTimes(t, at("acl"), 1<<32+5, 0)
}

// describeTree returns a line for each file below dir with everything that a restore must preserve.
func describeTree(t *testing.T, dir string, withUnix bool) map[string]string {
	t.Helper()
	out, firstName := map[string]string{}, map[uint64]string{}
	must(t, filepath.WalkDir(dir, func(path string, d iofs.DirEntry, err error) error {
		var st unix.Stat_t
		must(t, err, unix.Lstat(path, &st))
		name := strings.TrimPrefix(path, dir)
		if firstName[st.Ino] == "" {
			firstName[st.Ino] = name
		}

		line := fmt.Sprintf("%v modified %v, same as %q", d.Type(), st.Mtim, firstName[st.Ino])
		if d.Type().IsRegular() {
			b, err := os.ReadFile(path)
			must(t, err)
			line += fmt.Sprintf(", content %x", sha256.Sum256(b))
		}

		if withUnix {
			target, _ := os.Readlink(path)
			line += fmt.Sprintf(", mode %o, owner %d:%d, device %x, target %q, %s", st.Mode, st.Uid, st.Gid, st.Rdev, target, xattrsOf(t, path))
			if d.Type().IsRegular() {
				line += fmt.Sprint(", data at ", dataRanges(t, path))
			}
		}

		out[name] = line
		return nil
	}))

	return out
}

func xattrsOf(t *testing.T, path string) (text string) {
	b := make([]byte, 64<<10)
	n, err := unix.Llistxattr(path, b)
	must(t, err)
	for _, name := range slices.Sorted(strings.SplitSeq(string(b[:n]), "\x00")) {
		if name != "" && !strings.HasPrefix(name, "trusted.SGI_ACL") { // XFS lists each ACL twice
			n, err := unix.Lgetxattr(path, name, b)
			must(t, err)
			text += fmt.Sprintf("%s=%.8x ", name, sha256.Sum256(b[:n]))
		}
	}
	return text
}

func dataRanges(t *testing.T, path string) (offsets []int64) {
	f, err := os.Open(path)
	must(t, err)
	defer f.Close()

	for at := int64(0); ; {
		start, err := f.Seek(at, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return offsets
		}
		must(t, err)
		at, err = f.Seek(start, unix.SEEK_HOLE)
		must(t, err)
		offsets = append(offsets, start, at)
	}
}

func compareTrees(t *testing.T, how string, got, want map[string]string) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if got[name] != want[name] {
			t.Errorf("%s: %q\n got %.600s\nwant %.600s", how, name, got[name], want[name])
		}
	}
	if len(got) != len(want) {
		t.Errorf("%s: %d files, want %d", how, len(got), len(want))
	}
}

// TestRestoredTreeEqualsOriginal fills real file systems through the kernel, and restores them from
// their images onto XFS, both with Extract and with GNU tar.
//
//weir:extra
func TestRestoredTreeEqualsOriginal(t *testing.T) {
	testenv.Need(t, "tar")
	targetImage := fstest.Empty(t, 400<<20)
	fstest.Tool(t, "xfsprogs", "mkfs.xfs", "-q", targetImage)

	target, _ := fstest.Mount(t, targetImage, "xfs")
	for _, c := range []struct {
		name, kind, debian, mkfs string
		largeValues              bool
	}{
		{"ext4", "ext4", "e2fsprogs", "mkfs.ext4 -q -F -b 4096 -O ea_inode", true},
		{"ext4 inline", "ext4", "e2fsprogs", "mkfs.ext4 -q -F -b 4096 -O inline_data -I 512", false},
		{"ext3", "ext4", "e2fsprogs", "mkfs.ext3 -q -F -b 1024 -J size=4", false},
		{"xfs", "xfs", "xfsprogs", "mkfs.xfs -q", true},
		{"xfs small blocks", "xfs", "xfsprogs", "mkfs.xfs -q -b size=1024", true},
		{"ntfs", "ntfs", "ntfs-3g", "mkntfs -Q -q -F", false},
		{"ntfs small clusters", "ntfs", "ntfs-3g", "mkntfs -Q -q -F -c 512", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			image, mkfs, withUnix := fstest.Empty(t, 320<<20), strings.Fields(c.mkfs), c.kind != "ntfs"
			if c.kind != "xfs" {
				must(t, os.Truncate(image, 48<<20))
			}

			fstest.Tool(t, c.debian, mkfs[0], append(mkfs[1:], image)...)
			mounted, unmount := fstest.Mount(t, image, c.kind)
			top := filepath.Join(mounted, "top")
			if addContentCases(t, top); withUnix {
				addUnixCases(t, top, c.largeValues)
			}

			unmount()
			archive := archiveOf(t, image, "/top")
			mounted, _ = fstest.Mount(t, image, c.kind)
			want := describeTree(t, filepath.Join(mounted, "top"), withUnix)

			restored := filepath.Join(target, c.name)
			result, err := filetree.Extract(filetree.NewReader(bytes.NewReader(archive)), restored, true)
			if err != nil || result.Files != len(want) || len(result.Skipped)+len(result.Warnings) > 0 {
				t.Fatalf("restored %+v of %d files: %v", result, len(want), err)
			}

			compareTrees(t, "Extract", describeTree(t, restored, withUnix), want)

			unpacked := filepath.Join(target, c.name+" by tar")
			must(t, os.Mkdir(unpacked, 0o700))
			runTar(t, archive, "-xpf", "-", "--numeric-owner", "--xattrs", "--xattrs-include=*", "-C", unpacked)
			compareTrees(t, "tar", describeTree(t, filepath.Join(unpacked, "top"), withUnix), want)

			if withUnix {
				runTar(t, archive, "--compare", "-f", "-", "-C", mounted)
			}
		})
	}
}

func runTar(t *testing.T, archive []byte, args ...string) {
	t.Helper()
	tar := exec.CommandContext(t.Context(), "tar", args...)
	tar.Stdin = bytes.NewReader(archive)
	if out, err := tar.CombinedOutput(); err != nil {
		t.Errorf("tar %s: %v\n%s", args[0], err, out)
	}
}

// TestUnreadableFilesAreListed damages an ext4 in several ways. Each loss must be reported, and the
// other files restored.
func TestUnreadableFilesAreListed(t *testing.T) {
	tree, image := t.TempDir(), fstest.Empty(t, 8<<20)
	for _, name := range []string{"good", "encrypted", "cleared", "broken/lost", "loop/file", "names/..Xescape", "names/kept", "etc/fstab", "data/hidden", "tmp/hidden"} {
		path := filepath.Join(tree, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte("/dev/sda / ext4 defaults\n/dev/sdb1 /data xfs defaults\ntmpfs /tmp tmpfs defaults\n"), 0o644))
	}

	fstest.Tool(t, "e2fsprogs", "mkfs.ext4", "-q", "-F", "-O", "^metadata_csum", "-d", tree, image)
	for _, command := range []string{"sif /encrypted flags 0x80800", "clri /cleared", "ln /loop /loop/again", "zap_block -f /broken 0"} {
		fstest.Tool(t, "e2fsprogs", "debugfs", "-w", "-R", command, image)
	}

	b, err := os.ReadFile(image)
	must(t, err, os.WriteFile(image, bytes.ReplaceAll(b, []byte("..Xescape"), []byte("../escape")), 0o600))

	restored := filepath.Join(t.TempDir(), "restored")
	archive := archiveOf(t, image, "/")
	result, err := filetree.Extract(filetree.NewReader(bytes.NewReader(archive)), restored, false)
	must(t, err)

	want := []string{`"/broken": entries are missing`, `"/cleared": cannot be read`, `"/data": the machine mounts "/dev/sdb1"`,
		`"/encrypted": cannot be read: it is encrypted`, `"/loop/again": cannot be read`, `"/names": entries are missing`}
	if !slices.EqualFunc(result.Skipped, want, strings.HasPrefix) {
		t.Errorf("skipped %q, want %q", result.Skipped, want)
	}

	got := slices.Sorted(maps.Keys(describeTree(t, restored, false)))
	if want := " /broken /data /etc /etc/fstab /good /loop /loop/file /lost+found /names /names/kept /tmp"; strings.Join(got, " ") != want {
		t.Errorf("restored %q, want %q", got, want)
	}
	if copied, err := filetree.Copy(io.Discard, bytes.NewReader(archive)); err != nil || !slices.Equal(copied.Skipped, result.Skipped) {
		t.Errorf("a copy of the archive reports %q, %v", copied.Skipped, err)
	}
}
