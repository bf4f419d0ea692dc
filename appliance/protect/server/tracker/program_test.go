package tracker

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/cilium/ebpf/btf"
)

// These tests load nothing into the kernel. The guests of tests/system run the programs.

// An atomic OR that is encoded as an addition would corrupt the bitmaps silently.
func TestAtomicOperationsAreEncoded(t *testing.T) {
	disks := []Disk{{Size: 1 << 30, Sequences: []int64{1, 2}}}
	var code bytes.Buffer
	if err := (assembler{
		disks:  disks,
		layout: layoutOf(disks),
		mapFD:  3,
	}).program().Marshal(&code, binary.LittleEndian); err != nil {
		t.Fatal(err)
	}

	const atomic64, fetchOr, fetchAdd = 0xdb, 0x41, 0x01 // from RFC 9669, section 5.3
	var got []uint32
	for ins := range slices.Chunk(code.Bytes(), 8) {
		if ins[0] == atomic64 {
			got = append(got, binary.LittleEndian.Uint32(ins[4:]))
		}
	}

	if want := []uint32{fetchOr, fetchOr, fetchAdd}; !slices.Equal(got, want) {
		t.Errorf("atomic operations: %#x, want %#x", got, want)
	}
}

func TestNestedMember(t *testing.T) {
	inner := &btf.Struct{Name: "iter", Size: 16, Members: []btf.Member{{Name: "size", Type: word, Offset: 64}}}
	anonymous := &btf.Union{Size: 16, Members: []btf.Member{{Name: "iter", Type: &btf.Typedef{Name: "iter_t", Type: inner}}}}
	outer := &btf.Struct{
		Name:    "bio",
		Size:    48,
		Members: []btf.Member{{Name: "size", Type: word}, {Type: anonymous, Offset: 256}},
	}
	if off, found := member(outer, []string{"iter", "size"}); off != 40 || found != word {
		t.Errorf("iter.size is %v at %d, want u64 at 40", found, off)
	}
}

func TestOldKernelIsRefused(t *testing.T) {
	b, err := btf.NewBuilder([]btf.Type{&btf.Struct{
		Name:    "request",
		Size:    8,
		Members: []btf.Member{{Name: "q", Type: word}},
	}}, nil)
	if err != nil {
		t.Fatal(err)
	}

	spec, err := b.Spec()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := readOffsets(spec); !errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), "request.cmd_flags") {
		t.Errorf("got %v, want a refusal that names the missing member", err)
	}
}

func TestNestingVerified(t *testing.T) {
	for release, want := range map[string]bool{
		"5.14.0-503.el9.x86_64": true,
		"6.1.0-37-amd64":        true,
		"6.12.48+deb13-amd64":   true,
		"6.14.0-27-generic":     false,
		"7.0.1":                 false,
		"":                      false,
	} {
		if got := NestingVerified(release); got != want {
			t.Errorf("%q: %v, want %v", release, got, want)
		}
	}
}
