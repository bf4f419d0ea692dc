package site

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
)

func init() { scenarios["first-sync-and-damage"] = loseSiteInFirstSync }

// loseSiteInFirstSync loses the gateway while a volume is in its first sync, and a standby file of
// its group is damaged. The other volumes must be served with their names and secrets. The damage
// must reach no host, and all volumes must be right at home afterwards.
func loseSiteInFirstSync(t *testing.T, l *lab) {
	s := newSAN(t, l)
	if *isolated {
		s.must(os.Remove(s.named(sanGateway) + "/lost+found/filler"))
	}

	s.awaitReady()
	s.awaitOK()
	archive, noise := s.beginFirstSync()
	s.awaitReady()
	damaged := s.volumes[0]
	s.kill(sanGateway)
	standbyFile := s.disksOfVolumes()[damaged.name][0]
	s.kill(node) // it must not see the file's time before that is reset
	s.flipBit(standbyFile)
	s.boot(node)

	if out := s.weir(node, s.awaitAdvice(1)...); !strings.Contains(out, "leaves volume "+archive.name) {
		t.Fatalf("NO WARNING that %s is left out:\n%s", archive.name, out)
	}

	s.serving = s.standby.gateway
	read := slices.Concat([]string{"qemu-io", "-c", "read 0 4k"}, damaged.options(1))
	if _, err := harness.Run(t.Context(), read...); err == nil {
		t.Fatal("WRONG CONTENT: a host has read the damaged block")
	}

	var status string
	s.await("the damage is reported", func() error {
		if status = s.weir(s.serving, "status"); !strings.Contains(status, "damaged") {
			return fmt.Errorf("WRONG STATUS:\n%s", status)
		}
		return nil
	})

	s.weir(s.serving, s.printed(status, "weir verify")...)
	s.expectAt(s.standby.gateway)
	s.change()
	s.commit()

	s.boot(sanGateway)
	s.repeat(sanGateway, "group", "limit", "unlimited", "main")
	s.failBackVolumes()
	s.expectAt(sanGateway)
	s.repeat(sanGateway, "wait", archive.name)
	s.weir(sanGateway, "verify", archive.name)
	want := s.file("raw", append(archive.content.bytes(), noise...))
	s.tool("qemu-img", "compare", "-U", "--image-opts", archive.options(1)[1], "driver=file,filename="+want)

	if found, err := archive.inquire(archive.secret); err != nil || found != archive.identifiers {
		t.Fatalf("WRONG IDENTIFIERS of %s: %v", archive.name, err)
	}

	s.expectCleanedUp()
	s.awaitOK()
}

// beginFirstSync adopts a disk into group main, and lets a host write to it. The first piece of its
// first sync is the model's content. The noise follows that, and a bandwidth limit holds it up. The
// volume is not among s.volumes.
func (s *san) beginFirstSync() (_ *volume, noise []byte) {
	noise = make([]byte, 32<<20)
	_, _ = rand.Read(noise)
	v := &volume{name: "archive", group: "main", content: slices.Repeat(cells{5}, (32<<20)/cellBytes)}
	v.adopted = s.file("raw", append(v.content.bytes(), noise...))
	s.weir(sanGateway, "group", "limit", "1Mbit", "main")
	s.addVolume(v, true)
	s.volumes = without(s.volumes, v)

	s.await("the cluster has a part of the volume", func() error {
		st, err := s.api(node).Status(s.t.Context())
		if err == nil && !slices.ContainsFunc(st.Groups, func(g api.Group) bool { return slices.Contains(g.Recovery.Unsynced, v.name) }) {
			return errors.New("no group lists it as unsynced")
		}
		return err
	})

	v.use()
	return v, noise
}

// flipBit damages the first block of a file as a bad medium would, so the file keeps its
// modification time.
func (s *site) flipBit(path string) {
	before, err := os.Stat(path)
	s.must(err)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	s.must(err)
	b := make([]byte, 1)
	_, err = f.ReadAt(b, 0)
	s.must(err)
	_, err = f.WriteAt([]byte{b[0] ^ 1}, 0)
	s.must(errors.Join(err, f.Close(), os.Chtimes(path, before.ModTime(), before.ModTime())))
}
