package restore

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/testenv"
)

// TestBytesOnTheLink counts all bytes in both directions, and compares them with zstd -3 of the
// differing blocks.
//
//weir:full-only
func TestBytesOnTheLink(t *testing.T) {
	const size, block = 16 << 20, 4096
	testenv.Need(t, "zstd")
	s, rng := startSite(t), testenv.Rand(t)
	program, err := os.ReadFile(s.binary)
	s.must(err)
	good := disks{program[:size], text(1, size)}
	s.protect(good)

	quarter, scattered := func(off int) bool { return off/(size/4) == 1 }, func(int) bool { return rng.IntN(20) == 0 }
	for i, c := range []struct {
		name, localCopy string
		differs         func(off int) bool
	}{{"a quarter", "full", quarter}, {"one block in 20", "full", scattered}, {"one block in 20, without a local copy", "none", scattered}} {
		name, seed := c.name, byte(2*i)
		s.keepCopy(c.localCopy)

		later, differing := disks{random(seed, size), random(seed+1, size)}, new(bytes.Buffer)
		for i := range later {
			for off := 0; off < size; off += block {
				if old := good[i][off:][:block]; c.differs(off) {
					differing.Write(old)
				} else {
					copy(later[i][off:], old)
				}
			}
		}

		zstd := exec.Command("zstd", "-3")
		zstd.Stdin = differing
		packed, err := zstd.Output()
		s.must(err)
		s.change(later)
		s.weir("verify", "web-hda")
		s.weir("wait", "web-hda")

		start := s.link.total()
		for _, disk := range []string{"hda.qcow2", "hdb.raw"} {
			s.weir("snapshot", "export", "web-"+disk[:3]+"@good", filepath.Join(s.Scratch, name+disk))
		}

		exported := s.link.total() - start
		if !good.equal(disks{s.read(filepath.Join(s.Scratch, name+"hda.qcow2")), s.read(filepath.Join(s.Scratch, name+"hdb.raw"))}) {
			t.Error("the exports differ from the point")
		}

		start = s.link.total()
		_, err = client.Do(t.Context(), s.gateway.Client, calls.RestoreMachine, restoreTo("good"))
		s.must(err)
		restored := s.link.total() - start
		s.wantNewest("good")
		resent := s.link.total() - start - restored
		s.want("web", good)
		limit := int64(len(packed))*12/10 + 2*size/1000
		testenv.Progress(t, "%s: zstd %d, limit %d, restore %d, export %d, next round %d", name, len(packed), limit, restored, exported, resent)

		if restored > limit || exported > limit*5/4 || resent > limit/4 {
			t.Error("too many bytes have crossed the link")
		}
	}
}
