package diskimage

import (
	"slices"
	"testing"
)

// FuzzOf feeds arbitrary first and last sectors to the format detection.
func FuzzOf(f *testing.F) {
	f.Add([]byte("KDMV"), []byte("conectix"))
	f.Add([]byte("conectix"), []byte("xconectix"))

	f.Fuzz(func(t *testing.T, first, last []byte) {
		head, tail := make([]byte, Sector), make([]byte, Sector)
		copy(head, first)
		copy(tail, last)
		found := Of(head, tail)
		if off, _ := Descriptor(head); off < 0 {
			t.Errorf("descriptor at %d", off)
		}
		if found != nil {
			_, _ = DeclaredSize(found.QEMU, head, tail)
		}
	})
}

func TestOf(t *testing.T) {
	plain := make([]byte, Sector)
	for _, f := range formats {
		head, tail := slices.Clone(plain), slices.Clone(plain)
		if f.off < 0 {
			copy(tail[Sector+f.off:], f.magic)
		} else {
			copy(head[f.off:], f.magic)
		}

		if f.Name == Bzip2 {
			if Of(head, tail) != nil {
				t.Error("three letters pass for an archive")
			}
			copy(head[4:], blockOfBzip2)
		}

		if got := Of(head, tail); got == nil || *got != f.Format {
			t.Errorf("%q at %d is %+v, want %s", f.magic, f.off, got, f.Name)
		}
	}

	if got := Of(plain, plain); got != nil {
		t.Errorf("an empty disk is %s", got.Name)
	}

	gzip := &Format{Plain: "gzip -dc PATH > OUT"}
	if got, want := gzip.Command("/tmp/a b's.img"), `gzip -dc '/tmp/a b'\''s.img' > '/tmp/a b'\''s.raw'`; got != want {
		t.Errorf("command %s, want %s", got, want)
	}
	if names := Names(); names[0] != "raw" || !slices.Contains(names, "vhdx") {
		t.Errorf("names %q", names)
	}
}
