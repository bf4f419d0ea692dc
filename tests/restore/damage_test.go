package restore

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/testenv"
)

//weir:full-only
func TestRestoreOfDamagedStorage(t *testing.T) {
	s := startTrackedSite(t)
	testenv.Progress(t, "the damage is the only change")
	s.writeUntracked(unsampled)
	s.virsh("suspend")

	out := s.weir("restore", "web", "--at", "latest", "--stop", "--start", "--quick", "--yes")
	if !strings.Contains(out, "restored and verified") || !strings.Contains(out, "had changed disk hdb") {
		t.Error(out)
	}

	s.want("web", s.good)
	s.wantNewest("good")
	s.awaitPins(0)

	testenv.Progress(t, "the restore misses the damage, and the gateway crashes at once")
	s.write(1 << 20)
	s.writeUntracked(unsampled)
	out = s.weir("restore", "web", "--at", "good", "--stop", "--start", "--quick", "--yes")
	s.must(s.gateway.Kill())

	if strings.Contains(out, "verified") {
		t.Error(out)
	}

	s.gateway = s.start(s.gateway.Spec)
	var advice string
	s.await("the damage is reported", func(p api.Protection) (found bool) {
		_, advice, found = strings.Cut(strings.Join(p.Warnings, ""), "To repair the disk, restore it again:\n  weir ")
		return found && len(p.Suspect) == 0
	})

	s.weir("snapshot", "create", "web-hda@later")
	s.wantSnapshot("later", s.good)
	if out, err := s.try(s.gateway, "verify", "--group", "web", "--repair"); err == nil {
		t.Errorf("the damaged disk was verified: %s", out)
	}

	s.virsh("destroy")
	if _, err := s.try(s.gateway, "snapshot", "create", "web-hda@off"); err == nil {
		t.Error("a round has read the damaged disk")
	}

	s.wantNewest("good")
	s.awaitPins(1)
	s.weir(append(strings.Fields(advice), "--yes")...)
	s.want("web", s.good)
	s.wantNewest("good")
	s.await("the alert has ended", func(p api.Protection) bool { return len(p.Warnings)+len(p.Suspect) == 0 })
	s.awaitPins(0)
}

// The other image inherits the serial number, and has the same file name.
//
//weir:full-only
func TestDiskReturnsToItsOwnImage(t *testing.T) {
	s := trackedSite{startSite(t), disks{random(1, 1<<20), random(2, 1<<20)}}
	s.protect(s.good)
	s.edit("<target dev='hdb'", "<serial>data</serial>$0")
	s.weir("snapshot", "create", "web-hda@serial")
	own, other := s.Images[1], filepath.Join(s.Scratch, "other", filepath.Base(s.Images[1]))
	foreign := random(3, 2<<20)
	s.must(errors.Join(os.Mkdir(filepath.Dir(other), 0o755), os.WriteFile(other, foreign, 0o600)))
	s.writeUntracked(4096)
	unsent := s.read(own)
	s.edit("file='"+own, "file='"+other)

	restored := s.restoreAt("serial")
	s.want("web", s.good)
	saved, _ := filepath.Glob(own + ".unsent-*")
	if list := s.virsh("domblklist"); !strings.Contains(list, own) || len(saved) != 1 {
		t.Fatalf("the saved files are %q, and the disks are:\n%s", saved, list)
	}

	s.weir("snapshot", "export", "web-hdb@serial", saved[0]+".base")
	if !(disks{s.read(other), s.read(saved[0])}).equal(disks{foreign, unsent}) {
		t.Fatal("data was lost")
	}

	s.restoreAt(restored.Undo)
	s.want("web", disks{s.good[0], foreign})

	testenv.Progress(t, "the VM is defined by hand, with other images and without the IDs")
	s.awaitEnd()
	s.weir("protect", "pause", "web")
	system := filepath.Join(filepath.Dir(other), "system.qcow2")
	s.Tool("cp", s.Images[0], system)
	s.edit("file='"+s.Images[0], "file='"+system)
	s.edit("(?s)<metadata>.*</metadata>", "")
	s.restoreAt("serial")
	s.want("web", s.good)

	if !bytes.Equal(s.read(other), foreign) {
		t.Error("the other image was overwritten")
	}
}

func (s *site) restoreAt(point string) api.MachineRestored {
	s.t.Helper()
	out, err := client.Follow(s.t.Context(), s.gateway.Client, calls.RestoreMachine, restoreTo(point), nil)
	s.must(err)
	return out
}

//weir:full-only
func TestCreatedVMs(t *testing.T) {
	s := trackedSite{startSite(t), disks{random(1, 1<<20), random(2, 1<<20)}}
	s.protect(s.good)
	s.virsh("autostart")
	s.Start() // the cluster learns of the flag with the power state
	testenv.Until(t, "the cluster knows the autostart flag", func() bool { return strings.Contains(s.weir("machine", "list", "--json"), `"power": "running"`) })
	s.Stop()
	s.virsh("undefine", "--keep-nvram")
	s.restoreAt("good")
	s.weir("restore", "web", "--at", "good", "--as", "old", "--yes")

	if list := strings.Fields(s.Libvirt.Virsh(t, "list", "--all", "--autostart", "--name")); !slices.Equal(list, []string{"web"}) {
		t.Errorf("these VMs start with the host: %q", list)
	}

	for _, argument := range []string{"--all", "old"} {
		s.weir("protect", "vm", argument, "--libvirt", s.Libvirt.URI, "--scratch", s.Scratch+":64M")
		if _, err := s.try(s.gateway, "protect", "show", "old"); (err == nil) != (argument == "old") {
			t.Errorf("the protection of the copy after weir protect vm %s: %v", argument, err)
		}
	}
}
