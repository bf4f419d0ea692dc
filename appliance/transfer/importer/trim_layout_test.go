package importer

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/classify/origin"
	"github.com/weirstor/weir/target"
)

// countedDiscards is an image file that only counts the bytes that Trim discards.
type countedDiscards struct {
	fstest.FileView
	size, discarded int64
}

func (c *countedDiscards) Size() int64 { return c.size }

func (c *countedDiscards) Discard(r target.Range) error {
	c.discarded += r.Len
	return nil
}

// layoutShell defines the steps from which the cases build the image "disk". Each file system is
// made in "fs" and holds /file.
const layoutShell = `
ntfs() { truncate -s 8M fs; mkntfs -qFQ fs; ntfscp fs root/file file; }
ext4() { mkfs.ext4 -qF -b 1024 -g 2048 -d root "$@" fs 8M; }
xfs() { printf 'x\n0 0\nd--755 0 0\nfile ---644 0 0 root/file\n$\n' >proto; truncate -s 300M fs; mkfs.xfs -q -p proto fs; }
put() { dd of=disk bs=64k seek=$(($1 * 16)) conv=notrunc,sparse status=none; }
poke() { printf "$2" | dd of=disk bs=1 seek=$(($1)) conv=notrunc status=none; }
table() { truncate -s 32M disk; printf "label: $1\n$2\n" | sfdisk -q --no-tell-kernel --wipe never disk; }
part() { table $1 "1MiB,24MiB,$2"; put 1 <fs; }
split() { head -c $1M fs | put $2; tail -c +$(($1 * 1048576 + 1)) fs | put $(($1 + $2 + 5)); }
md() { mv fs disk; truncate -s 9M disk; poke "$1" "\374\116\053\251$2"; }
`

// TestOnlyConfirmedLayoutsAreUsed checks that a file system is either trimmed and read correctly,
// or neither, with the reason.
func TestOnlyConfirmedLayoutsAreUsed(t *testing.T) {
	const ldm, basic = "AF9B60A0-1431-4F62-BC68-3311714A69AD", "EBD0A0A2-B9E5-4433-87C0-68B6B72699C7"
	for _, c := range []struct{ name, script, why string }{
		{"NTFS in a GPT", "ntfs; part gpt " + basic, ""},
		{"NTFS in an MBR", "ntfs; part dos 7", ""},
		{"NTFS in a logical partition", `ntfs; table dos '1MiB,30MiB,5\n2MiB,8MiB,7'; put 2 <fs`, ""},
		{"resized NTFS", "ntfs; truncate -s 12M fs; ntfsresize -ffP fs; ntfsfix -d fs; part dos 7", ""},
		{"NTFS with text in its boot code", `ntfs; mv fs disk; poke 446 'Disk error\0\0\1\0\0\0'; poke 454 '\1\0\0\0'`, ""},
		{"ext4 in a root partition", "ext4; part gpt 4F68BCE3-E8CD-4DB1-96E7-FBCAF984B709", ""},
		{"XFS", "xfs; mv fs disk", ""},

		{"dynamic disk with a GPT", "ntfs; part gpt " + ldm, "dynamic disk"},
		{"dynamic disk with an MBR", "ntfs; part dos 42", "dynamic disk"},
		{"dynamic disk without a boot sector", ": >fs; part gpt " + ldm, "dynamic disk"},
		{"volume set in a logical partition", `ntfs; table dos '1MiB,30MiB,5\n2MiB,8MiB,87'; put 2 <fs`, "volume set"},
		{"unknown GPT type", "ext4; part gpt 516E7CB8-6ECF-11D6-8FF8-00022D09712B", "type 516E7CB8-6ECF-11D6-8FF8-00022D09712B"},
		{"unknown MBR type", "ext4; part dos a5", "type 0xA5"},
		{"damaged GPT", "ext4; part gpt L; poke 1024+60 x", "checksum"},
		{"overlapping partitions", `ext4; part dos 83; poke 462 '\0\0\0\0\203\0\0\0\0\50\0\0\0\10\0\0'`, "overlaps partition 2"},
		{"old GPT under an MBR", "ntfs; part dos 42; head -c 512 disk >mbr; part gpt " + basic + "; dd if=mbr of=disk conv=notrunc", "dynamic disk"},
		{"old file system under an MBR", "ext4; mv fs disk; table dos 4MiB,8MiB,83", "signature of mbr"},
		{"NTFS in two pieces", "ntfs; table dos 1MiB,24MiB,7; split 6 1", "backup"},
		{"ext4 in two pieces", "ext4; split 5 0", "backup"},
		{"XFS in two pieces", "xfs; mv fs disk; fallocate -p -o 225M -l 1M disk; truncate -s 305M disk", "backup"},
		{"NTFS larger than its partition", "ntfs; table dos 1MiB,6MiB,7; put 1 <fs", "larger"},
		{"striped MD 0.90", `ext4; md '(9<<20)-65536' '\0'; poke '(9<<20)-65536+28' '\12'`, "MD array"},
		{"striped MD 1.0", `ext4; md '(9<<20)-8192' '\1'; poke '(9<<20)-8192+72' '\12'`, "MD array"},
	} {
		t.Run(c.name, func(t *testing.T) {
			disk, want := buildLayout(t, c.script)
			doubts := trimDoubts(t, disk)
			if (disk.discarded > 0) != (c.why == "") || !strings.Contains(doubts, c.why) {
				t.Errorf("Trim discarded %d bytes with the reasons %q, want the reason %q", disk.discarded, doubts, c.why)
			}
			got, err := readGuestFile(t, disk)
			if c.why == "" && (err != nil || !bytes.Equal(got, want)) || c.why != "" && (err == nil || !strings.Contains(err.Error(), c.why)) {
				t.Errorf("read %d bytes with the error %v, want the reason %q", len(got), err, c.why)
			}
		})
	}
}

// TestTrimExplainsWhatItSkips covers content that has a sound layout but is not trimmed.
func TestTrimExplainsWhatItSkips(t *testing.T) {
	for script, why := range map[string]string{
		"mkfs.ext4 -qF -O bigalloc disk 32M":                          "bigalloc",
		"truncate -s 8M disk":                                         "only ext4, XFS and NTFS",
		"truncate -s 8M fs; mkswap fs; part gpt S":                    "only ext4, XFS and NTFS",
		`ext4; md '(9<<20)-65536' '\0'; poke '(9<<20)-65536+28' '\1'`: "signature of md",
	} {
		disk, _ := buildLayout(t, script)
		if doubts := trimDoubts(t, disk); disk.discarded > 0 || !strings.Contains(doubts, why) {
			t.Errorf("%s: Trim discarded %d bytes with the reasons %q, want %q", script, disk.discarded, doubts, why)
		}
	}
}

// TestInvalidBlockPointersAreNotHoles checks that a file is refused if a part of its block map
// points outside the file system.
func TestInvalidBlockPointersAreNotHoles(t *testing.T) {
	for name, script := range map[string]string{
		"ext4 extent":    "ext4; debugfs -w -R 'sif file block[5] 9999999' fs",
		"ext4 block map": "ext4 -O ^extent,^64bit; debugfs -w -R 'sif file block[3] 9999999' fs",
		"XFS tree": `xfs; xfs_db -x -c 'path /file' -c 'write -d core.format 3' -c 'write -d u3.bmbt.level 1' -c 'write -d u3.bmbt.numrecs 1' \
			-c 'write -d u3.bmbt.ptrs[1] 99999999' fs`,
		// The script finds the file's data attribute by its three sizes, sets the sparse flag, and
		// moves the run beyond the end.
		"sparse NTFS file": `ntfs; mv fs disk; at=$(LC_ALL=C grep -obUaP '(\x00\x00\x01\x00{5}){3}\x21\x10' disk | tail -n 1 | cut -d: -f1)
			poke $at-27 '\200'; poke $at+26 '\377\177'; mv disk fs`,
	} {
		t.Run(name, func(t *testing.T) {
			disk, _ := buildLayout(t, script+"; mv fs disk")
			if got, err := readGuestFile(t, disk); !errors.Is(err, origin.ErrUnreadable) {
				t.Errorf("read %d bytes with the error %v", len(got), err)
			}
		})
	}
}

// buildLayout runs a script with the functions of layoutShell. It returns the image and the content
// of /file.
func buildLayout(t *testing.T, script string) (*countedDiscards, []byte) {
	t.Helper()
	fstest.Tool(t, "fdisk", "sfdisk", "--version")
	for name, debian := range map[string]string{"mkntfs": "ntfs-3g", "mkfs.ext4": "e2fsprogs", "mkfs.xfs": "xfsprogs"} {
		fstest.Tool(t, debian, name, "-V")
	}

	dir, content := t.TempDir(), make([]byte, 64<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "root"), 0o700), os.WriteFile(filepath.Join(dir, "root", "file"), content, 0o600)); err != nil {
		t.Fatal(err)
	}

	fstest.Tool(t, "dash", "sh", "-ec", `cd "$0"; `+layoutShell+script, dir)
	view := fstest.Open(t, filepath.Join(dir, "disk"))
	st, err := view.File.Stat()
	if err != nil {
		t.Fatal(err)
	}
	return &countedDiscards{FileView: view, size: st.Size()}, content
}

func trimDoubts(t *testing.T, disk Copied) (doubts string) {
	t.Helper()
	all, err := Trim(t.Context(), disk)
	if err != nil {
		t.Fatal(err)
	}
	for _, one := range all {
		doubts += one.Doubt
	}
	return doubts
}

// readGuestFile reads /file as "weir snapshot get" does.
func readGuestFile(t *testing.T, disk Copied) ([]byte, error) {
	t.Helper()
	files, err := origin.OpenFiles(t.Context(), disk, disk.Size())
	if err != nil {
		t.Fatal(err)
	}

	f, err := files.Find(t.Context(), "/file")
	if f == nil {
		return nil, errors.Join(err, errors.New("not found: "+files.PathWarning("/file")))
	}

	content, err := f.Content()
	if err != nil {
		return nil, err
	}

	b := make([]byte, content.Size())
	return b, content.ReadAt(b, 0)
}
