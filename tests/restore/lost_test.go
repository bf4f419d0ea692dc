package restore

import (
	"bytes"
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

//weir:extra
func TestRestoreAfterACrashThatLostADisk(t *testing.T) {
	s := startSeesaw(t)
	good, later := s.snapshots["good"], s.snapshots["later"]
	s.Start()
	s.weir("snapshot", "create", "web-hda@running")
	s.must(s.gateway.Kill())
	s.Stop()
	s.Libvirt.Restart(t) // it forgets how the VM has ended
	unsent := random(5, len(good[1]))
	s.must(os.WriteFile(s.Images[1], unsent, 0o600))
	s.must(os.Remove(s.Images[0]))
	s.gateway = s.start(s.gateway.Spec)

	restored := s.weir("restore", "web", "--at", "good", "--yes")
	s.want("web", good)
	s.undo(restored)
	s.want("web", disks{later[0], unsent})

	restored = s.weir("restore", "web", "--at", "good", "--only", "hda", "--start", "--yes")
	s.want("web", disks{good[0], unsent})
	s.Libvirt.Virsh(t, "suspend", "web") // this fails unless it runs
	s.refused(s.gateway, "no disk", "web", "--at", "good", "--only", "hdz", "--stop", "--yes")
	s.refused(s.gateway, "leave out --libvirt", "web", "--at", "good", "--libvirt", s.Libvirt.URI+"2", "--stop", "--yes")

	if !s.Paused() {
		t.Fatal("a refused restore has stopped the VM")
	}

	s.undo(restored)
	s.want("web", disks{later[0], unsent})
	s.awaitPins(0)
}

//weir:full-only
func TestUndoOfAnEncryptedDisk(t *testing.T) {
	const uuid, secret = "00000000-0000-4000-8000-000000000001", "--object=secret,id=s,data=word"
	s, good, unsent := startSite(t), disks{random(1, diskBytes), random(2, diskBytes)}, random(3, diskBytes)
	s.protect(good)

	image, temporary := s.Images[1], filepath.Join(s.dir, "temporary")
	file := func(content []byte) string {
		s.must(os.WriteFile(temporary, content, 0o600))
		return temporary
	}

	want := func(content []byte) {
		t.Helper()
		s.Tool("qemu-img", "convert", "--force-share", secret, "--image-opts", "driver=luks,key-secret=s,file.filename="+image, temporary)
		if !bytes.Equal(s.read(temporary), content) {
			t.Fatal("the encrypted disk has the wrong content")
		}
	}

	s.Libvirt.Virsh(t, "secret-define", file([]byte("<secret private='yes'><uuid>"+uuid+"</uuid></secret>")))
	s.Libvirt.Virsh(t, "secret-set-value", uuid, "--file", file(base64.StdEncoding.AppendEncode(nil, []byte("word"))))
	s.Tool("qemu-img", "convert", secret, "-f", "raw", "-O", "luks", "-o", "key-secret=s,iter-time=10,hash-alg=sha512", file(unsent), image)
	source := "<source file='" + image + "'/>"
	s.Libvirt.Define(t, strings.Replace(s.Libvirt.Virsh(t, "dumpxml", "web"), source, source+"<encryption format='luks'><secret type='passphrase' uuid='"+uuid+"'/></encryption>", 1))
	restored := s.weir("restore", "web", "--at", "good", "--yes")
	want(good[1])
	s.undo(restored)
	want(unsent)
}

func (s *site) awaitPins(want int) {
	s.t.Helper()
	testenv.Until(s.t, "the number of pins is right", func() bool {
		list, err := s.try(s.node, "pin", "list")
		return err == nil && strings.Count(list, "restore of machine") == want
	})
}

//weir:extra
func TestInterruptedRestoreKeepsItsPoint(t *testing.T) {
	s := startSeesaw(t)
	s.interrupt("half-written", s.killGateway)
	s.startWithoutResuming()
	s.conflicts("restore of machine web", "snapshot delete web-hda@good --yes")

	s.must(s.gateway.Kill())
	for _, record := range s.records() {
		s.must(os.WriteFile(record, []byte("damaged"), 0o600))
	}

	s.gateway = s.start(s.gateway.Spec)
	testenv.Until(t, "the status reports the record", func() bool { return strings.Contains(s.weir("machine", "show", "web"), "cannot be read") })
	s.conflicts("cannot be read", removal...)
	s.conflicts("restore of machine web", "snapshot delete web-hda@good --yes")
	s.refused(s.gateway, "half-written", "web", "--at", "later", "--only", "hda", "--yes")
	s.refused(s.gateway, "leave out --dir", "web", "--at", "later", "--dir", t.TempDir(), "--yes")
	s.weir("restore", "web", "--at", "later", "--yes")
	s.want("web", s.snapshots["later"])
	s.awaitPins(0)

	s.must(os.WriteFile(filepath.Join(s.gateway.Data, "vms", "web", "adoption.json"), []byte("damaged"), 0o600))
	s.follow(s.conflicts("record of the adoption cannot be read", removal[1])[0])
	s.remove()
}

//weir:extra
func TestSmallerDiskReplacesItsStandbyFile(t *testing.T) {
	s, good, dir := startSite(t), disks{random(1, diskBytes), random(2, diskBytes)}, t.TempDir()
	s.protect(good)
	s.weir("protect", "vm", "web", "--libvirt", s.Libvirt.URI, "--scratch", s.Scratch+":64M", "--every", "1h", "--standby", dir)

	for range 2 {
		s.await("the standby disks are in sync", func(p api.Protection) bool { return p.StandbyState == api.StandbyDisksReady })
		s.must(os.Truncate(s.Images[1], 2*diskBytes))
		before, _ := filepath.Glob(filepath.Join(dir, "web-hdb*raw"))
		s.weir("restore", "web", "--at", "good", "--yes")
		testenv.Until(t, "only the new standby file is left", func() bool {
			files, _ := filepath.Glob(filepath.Join(dir, "web-hdb*"))
			return len(files) == 2 && files[0] != before[0] && good.equal(disks{good[0], s.read(files[0])})
		})
	}
}
