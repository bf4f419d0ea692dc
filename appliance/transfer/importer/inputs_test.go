package importer

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// inputCase is a shell script that makes the file "x" from disk.img. With an empty refusal,
// importing x must yield the disk.
type inputCase struct{ name, script, refusal string }

func runInputCases(t *testing.T, prelude string, cases []inputCase) {
	t.Helper()
	tool(t, "bsdtar", "--version")

	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s := newSample(t)
			s.sh(t, prelude+"\n"+c.script)
			if c.refusal == "" {
				s.whole(t, "x")
			} else {
				s.refused(t, "x", c.refusal)
			}
		})
	}
}

//weir:extra
func TestListedChecksumsAreVerified(t *testing.T) {
	const prelude = `qemu-img convert -O qcow2 disk.img d.qcow2; echo '<Envelope/>' >vm.ovf
		manifest() { printf '%s(%s)= %s\r\n' $1 $2 $($3 <$2 | cut -d' ' -f1) >vm.mf; }`

	const damage = `; for f in d.qcow2 disk.img; do printf xx | dd of=$f bs=1 seek=400000 conv=notrunc; done`
	var cases []inputCase
	for _, c := range []struct{ name, list, pack string }{
		{"OVA", "manifest SHA256 d.qcow2 sha256sum", "tar -cf x vm.ovf vm.mf d.qcow2"},
		{"OVA with the manifest last", "manifest SHA1 d.qcow2 sha1sum", "tar -cf x vm.ovf ./d.qcow2 vm.mf"},
		{"compressed OVA", "manifest SHA512 d.qcow2 sha512sum", "tar -czf x vm.ovf vm.mf d.qcow2"},
		{"compressed OVA with the manifest last", "sha256sum --tag d.qcow2 >vm.mf", "tar -czf x vm.ovf d.qcow2 vm.mf"},
		{"OVA with a compressed disk", "gzip -1k disk.img; manifest SHA256 disk.img.gz sha256sum", "gzip -1kf disk.img; tar -cf x vm.mf disk.img.gz"},
		{"tar.xz in a tar", "tar -cf - disk.img | xz -0 >d.txz; sha1sum d.txz >d.sha1", "tar -cf - disk.img | xz -0 >d.txz; tar -cf x d.sha1 d.txz"},
		{"OVA in a zip", "manifest SHA256 d.qcow2 sha256sum", "tar -cf vm.ova d.qcow2 vm.mf; zip -1 x.zip vm.ova; mv x.zip x"},
		{"zip with SHA256SUMS", "sha256sum -b disk.img >SHA256SUMS", "mkdir d; cp disk.img SHA256SUMS d; zip -1r x.zip d; mv x.zip x"},
		{"sparse tar with a bare digest", "md5sum <disk.img | cut -c-32 >disk.img.md5", "tar -Scf x disk.img disk.img.md5"},
	} {
		cases = append(cases, inputCase{c.name, c.list + "; " + c.pack, ""},
			inputCase{c.name + ", damaged", c.list + damage + "; " + c.pack, "does not match its checksum"})
	}

	runInputCases(t, prelude, append(cases,
		inputCase{"truncated digest", "echo 'SHA256(d.qcow2)= 12ab' >vm.mf; tar -cf x vm.mf d.qcow2", "does not match its checksum"}))
}

//weir:extra
func TestPaddingAfterCompressedStreams(t *testing.T) {
	cases := []inputCase{
		{"gzip with one zero", "gzip -1c disk.img >x; truncate -s +1 x", ""},
		{"zstd with a large window", "cat disk.img | zstd -1 --long=31 >x", "zstd -d --long=31"},
	}

	for _, z := range []string{"gzip", "bzip2", "zstd", "xz"} {
		halves := "head -c 1M disk.img | " + z + " -1 >a; tail -c +1048577 disk.img | " + z + " -1 >b; head -c 512 /dev/zero >pad; "
		cases = append(cases,
			inputCase{z + " from bsdtar", "bsdtar --" + z + " -cf - disk.img | cat >x", ""},
			inputCase{z + " in two streams", halves + "cat a b pad >x", ""},
			inputCase{z + " with a damaged second stream", halves + "dd if=pad of=b conv=notrunc; cat a b >x", "x: "})
	}

	runInputCases(t, "", cases)
}

func TestVMDKDescriptors(t *testing.T) {
	const prelude = `qemu-img convert -O vmdk -o subformat=monolithicFlat disk.img d.vmdk
		extents() { sed "s/^RW .*/RW 2048 FLAT \"d-flat.vmdk\" 0\n$1\nRW 2048 FLAT \"d-flat.vmdk\" 6144/" d.vmdk >x; }`
	runInputCases(t, prelude, []inputCase{
		{"three extents", `extents 'RW 4096 FLAT "d-flat.vmdk" 2048'`, ""},
		{"ZERO extent", "extents 'RW 4096 ZERO'", "states a size of 4194304"},
		{"RDONLY extent", `extents 'RDONLY 4096 FLAT "d-flat.vmdk" 2048'`, "states a size of 4194304"},
		{"invalid size", `extents 'RW 4k FLAT "d-flat.vmdk" 2048'`, "invalid size"},
		{"sparse extent of another size", "qemu-img convert -O vmdk -o subformat=twoGbMaxExtentSparse disk.img s.vmdk; sed 's/^RW 8192/RW 9000/' s.vmdk >x", "states a size"},
		{"byte order mark", `printf '\357\273\277' | cat - d.vmdk >x`, ""},
		{"no first comment", "sed 1d d.vmdk >x", ""},
		{"UTF-16", `tr -d '\0' <d.vmdk | iconv -t UTF-16 >x`, "not a disk"},
	})
}

func TestContainersAreNotRawDisks(t *testing.T) {
	runInputCases(t, "", []inputCase{
		{"V7 tar", "tar --format=v7 -cf x disk.img", ""},
		{"zstd behind a skippable frame", `printf '\136\52\115\30\0\0\0\0' >x; zstd -1c disk.img >>x`, ""},
		{"lzma", "xz -0c --format=lzma disk.img >x", "--format=lzma"},
		{"compress", "bsdtar -Zcf x disk.img", "gzip -dc"},
		{"cpio", "bsdtar --format=cpio -cf x disk.img", "cpio -id"},
		{"new cpio in gzip", "bsdtar --format=newc -czf x disk.img", "cpio"},
		{"binary cpio", "bsdtar --format=bin -cf x disk.img", "cpio -id"},
		{"ar", "bsdtar --format=ar -cf x disk.img", "ar x"},
		{"xar", "bsdtar --format=xar -cf x disk.img", "bsdtar -xf"},
		{"OVF without a declaration", "printf '<Envelope/>' >x", "not a disk"},
		{"error page in gzip", "echo '<html>404</html>' | gzip >x", "not a disk"},
		{"Git LFS pointer in a tar", `printf 'version https://git-lfs.github.com/spec/v1\nsize 1\n' >d.img; tar -cf x d.img`, "not a disk"},
	})

	s := newSample(t)
	s.sh(t, "gzip -1k disk.img; dd if=/dev/zero of=disk.img.gz count=1 conv=notrunc")
	s.refused(t, "disk.img.gz", "named like an archive")
}

// TestNamesContradictContent covers files that have lost their signature, as when the start of a
// download is missing.
func TestNamesContradictContent(t *testing.T) {
	const prelude = `headless() { qemu-img convert -O $1 disk.img d.$1; dd if=/dev/zero of=d.$1 bs=64k count=1 conv=notrunc; }`
	runInputCases(t, prelude, []inputCase{
		{"VMDK in an OVA without a manifest", "headless vmdk; tar -cf x d.vmdk", "d.vmdk is named like a disk image"},
		{"qcow2 in a compressed tar", "headless qcow2; tar -czf x d.qcow2", "d.qcow2 is named like a disk image"},
		{"compressed qcow2 in a zip", "headless qcow2; gzip -1 d.qcow2; zip -0 x.zip d.qcow2.gz; mv x.zip x", "d.qcow2 is named like a disk image"},
		{"Brotli in a tar", "cp disk.img d.br; tar -cf x d.br", "d.br is named like an archive"},
		{"damaged gzip in a compressed tar", "cp disk.img d.gz; tar -czf x d.gz", "d.gz is named like an archive"},
		{"flat extent", "cp disk.img d-flat.vmdk; tar -cf x d-flat.vmdk", ""},
		{"fixed VHD in a compressed tar", "qemu-img convert -O vpc -o subformat=fixed,force_size disk.img d.vhd; tar -czf x d.vhd", ""},
	})

	s := newSample(t)
	s.sh(t, "cp disk.img d.qcow2; gzip -1k d.qcow2; gzip -1k disk.img; cp disk.img.gz disk.tgz")
	s.refused(t, "d.qcow2", "--format raw")
	s.refused(t, "d.qcow2.gz", "d.qcow2 is named like a disk image")
	s.whole(t, "disk.tgz")

	src, err := Open(t.Context(), filepath.Join(s.dir, "d.qcow2"), "raw", false)
	if err != nil || src.Size() != int64(len(s.disk)) || src.Close() != nil {
		t.Errorf("with the format raw: %v", err)
	}
}

func TestRawDiskNeedsEvidence(t *testing.T) {
	const noTable = "cp disk.img d; dd if=/dev/zero of=d bs=512 count=1 conv=notrunc; "
	const unknown = "has no partition table or file system"
	runInputCases(t, "", []inputCase{
		{"partition table", "cp disk.img x", ""},
		{"unknown content", noTable + "mv d x", unknown},
		{"unknown content, compressed", noTable + "gzip -1 <d >x", unknown},
		{"unknown content in a tar", noTable + "mv d d.vbk; tar -cf x d.vbk", unknown},
		{"first piece of a split disk", "head -c 1M disk.img >x", "only a part of a disk"},
	})

	tool(t, "mkfs.ext4", "-V")
	s := newSample(t)
	s.sh(t, noTable+"cp d d.raw; mkfs.ext4 -q fs 16M")
	for name, format := range map[string]string{"d": "raw", "d.raw": "", "fs": ""} {
		src, err := Open(t.Context(), filepath.Join(s.dir, name), format, false)
		if err != nil || src.Close() != nil {
			t.Errorf("%s with the format %q: %v", name, format, err)
		}
	}
}

func TestTruncatedDiskIsRefused(t *testing.T) {
	const gpt = "truncate -s 32M d; printf 'label: gpt\\n,24M\\n' | sfdisk -q d"
	for name, create := range map[string]string{
		"sfdisk":    gpt,
		"mkfs.ext4": "mkfs.ext4 -q d 25M",
		"mkfs.xfs":  "truncate -s 300M d; mkfs.xfs -q -l size=64m d",
		"mkntfs":    "truncate -s 25M d; mkntfs -qFQ d",
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Need(t, name, "qemu-img")
			s := newSample(t)
			s.sh(t, create+"; head -c 12M d >half.raw; gzip -1 <half.raw >half.img.gz; qemu-img convert -O qcow2 half.raw half.qcow2")
			for _, half := range []string{"half.raw", "half.img.gz", "half.qcow2"} {
				s.refused(t, half, "only a part of a disk")
			}

			accepted := map[string]string{"d": "", "half.raw": "raw", "half.qcow2": "qcow2"}
			if create == gpt {
				s.sh(t, "head -c 25M d >trimmed.raw")
				accepted["trimmed.raw"] = ""
			}
			for file, format := range accepted {
				src, err := Open(t.Context(), filepath.Join(s.dir, file), format, false)
				if err != nil || src.Close() != nil {
					t.Errorf("%s with the format %q: %v", file, format, err)
				}
			}
		})
	}
}

func TestTruncatedExportIsRefused(t *testing.T) {
	testenv.Need(t, "mkfs.ext4", "qemu-nbd")
	s := newSample(t)
	s.sh(t, "mkfs.ext4 -q d 25M; truncate -s 12M d")

	socket := filepath.Join(s.dir, "s")
	server := exec.CommandContext(t.Context(), "qemu-nbd", "--persistent", "--shared=2", "-f", "raw", "-k", socket, filepath.Join(s.dir, "d"))
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() })

	uri := "nbd+unix:///?socket=" + socket
	testenv.Eventually(t, "the export is accepted with its format", func() error {
		src, err := Open(t.Context(), uri, "raw", false)
		if err != nil {
			return err
		}
		return src.Close()
	})
	if _, err := Open(t.Context(), uri, "", false); err == nil || !strings.Contains(err.Error(), "only a part of a disk") {
		t.Errorf("without its format: %v", err)
	}
}

func TestUEFIVariablesAreARawDisk(t *testing.T) {
	const variables = "/usr/share/OVMF/OVMF_VARS_4M.fd"
	if _, err := os.Stat(variables); err != nil {
		testenv.Missing(t, "needs Debian's package ovmf: %v", err)
	}

	src, err := Open(t.Context(), variables, "", false)
	if err != nil {
		t.Fatal(err)
	}
	defer src.Close()

	if src.Size() != 528<<10 {
		t.Errorf("the store has %d bytes, want 528 KiB", src.Size())
	}
}

// The writer opens each file only after the import has looked for writers, and sets its time back.
func TestSourceThatChangesDuringTheCopy(t *testing.T) {
	s := newSample(t)
	s.sh(t, "gzip -1k disk.img; qemu-img convert -O vmdk -o subformat=monolithicFlat disk.img d.vmdk")

	for source, written := range map[string]string{"disk.img": "disk.img", "disk.img.gz": "disk.img.gz", "d.vmdk": "d-flat.vmdk"} {
		src, release, err := NewBudget(0).Open(t.Context(), Options{}, filepath.Join(s.dir, source), func(bool) {})
		if err != nil {
			t.Fatal(err)
		}

		s.sh(t, "f="+written+"; touch -r $f time; dd if=$f of=$f bs=1 count=1 conv=notrunc; touch -r time $f")
		err = Copy(t.Context(), &slab{content: make([]byte, src.Size())}, src, func(int64, int64) {})
		if !errors.Is(err, ErrBusy) {
			t.Errorf("%s: got %v, want %v", source, err, ErrBusy)
		}

		_ = src.Close()
		release()
	}
}

// The writer keeps the device open, so its write is only in the cache when the copy ends.
func TestDeviceThatChangesDuringTheCopy(t *testing.T) {
	testenv.NeedRoot(t, "for a loop device")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	s := newSample(t)
	s.sh(t, `ln -s "$(losetup --find --show disk.img)" device`)
	defer s.sh(t, `losetup --detach "$(readlink device)"`)

	device := filepath.Join(s.dir, "device")
	writer, err := os.OpenFile(device, os.O_WRONLY, 0)
	must(err)
	defer writer.Close()

	for _, want := range []error{nil, ErrBusy} {
		src, release, err := NewBudget(0).Open(t.Context(), Options{}, device, func(bool) {})
		must(err)
		if want != nil {
			_, err := writer.WriteString("changed")
			must(err)
		}

		err = Copy(t.Context(), &slab{content: make([]byte, src.Size())}, src, func(int64, int64) {})
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		_ = src.Close()
		release()
	}
}

// TestSourceThatIsBeingWritten covers every kind of local source, such as a download that has not
// finished.
func TestSourceThatIsBeingWritten(t *testing.T) {
	s := newSample(t)
	s.sh(t, "qemu-img convert -O vdi disk.img d.vdi; gzip -1k disk.img")

	for _, name := range []string{"disk.img", "d.vdi", "disk.img.gz"} {
		f, err := os.OpenFile(filepath.Join(s.dir, name), os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := brought(t, f.Name()); !errors.Is(err, ErrBusy) {
			t.Errorf("%s: got %v, want %v", name, err, ErrBusy)
		}
		_ = f.Close()
	}
}
