package restore

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/protect/remote"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

const diskBytes = 1 << 20

// undo runs the command in the last line of the output of a restore.
func (s *site) undo(output string) {
	s.t.Helper()
	s.weir(append(strings.Fields(output[strings.LastIndex(output, "weir restore"):])[1:], "--yes")...)
}

func TestGuideRestore(t *testing.T) {
	s, good := startSite(t), disks{random(1, diskBytes), random(2, diskBytes)}
	s.protect(good)
	s.weir("snapshot", "create", "web-hda@before-upgrade")
	later := disks{text(3, diskBytes), bytes.Clone(good[1])}
	s.fill(later)
	s.Start()
	copy(later[1][4096:], text(4, 512)) // in no recovery point
	_, err := s.Disk(1).WriteAt(later[1][4096:][:512], 4096)
	s.must(err)
	s.Libvirt.Virsh(t, "suspend", "web") // it has no system that could shut down

	r := guide.Follow(t, t.Context(), s.binary, "restore.md", "Restore a VM", "Restore beside the original", "Bring back a deleted VM")
	r.On("gw", s.gateway.Data)

	for page, here := range map[string]string{
		"vda":                  "hda",
		"vdb":                  "hdb",
		"/srv/vm/web.qcow2":    s.Images[0],
		"/srv/vm/web-data.raw": s.Images[1],
		"/srv/vm/web_VARS.fd":  s.NVRAM,
		"virsh start":          "virsh --connect … start",
	} {
		r.Replace(page, here)
	}

	r.Run("--dry-run")
	s.refused(s.gateway, "add --stop", "web", "--at", "good", "--yes")
	s.refused(s.gateway, "add --yes", "web", "--at", "good", "--stop")

	if _, err := client.Do(t.Context(), s.gateway.Client, calls.RestoreMachine, restoreTo("good")); err == nil || !s.Paused() {
		t.Fatalf("the API has restored a running VM: %v", err)
	}

	restored := r.Run("--stop --start --yes")
	s.wantNewest("good")
	s.weir("snapshot", "create", "web-hda@running") // the last round may have ended before the start
	r.Await("protect list", 0)

	if v, err := s.gateway.Client.Volume(t.Context(), "web-hda"); err != nil || v.Scrambled != 0 {
		t.Errorf("the restore counts as %d encrypted bytes: %v", v.Scrambled, err)
	}

	s.Stop()
	s.want("web", good)
	s.undo(restored)
	s.Stop()
	s.want("web", later)

	r.Run("--as web-old")
	s.want("web-old", good)
	s.want("web", later)
	s.refused(s.gateway, "VM web-old exists", "web", "--at", "latest", "--as", "web-old", "--yes")

	s.awaitEnd()
	testenv.Until(t, "the cluster knows the images", func() bool { return strings.Contains(s.weir("machine", "show", "web", "--json"), s.Images[0]) })
	s.Libvirt.Virsh(t, "undefine", "web", "--nvram")
	r.Run("--at latest")
	s.want("web", later)
	s.awaitEnd()
	s.weir("verify", "web-hda")

	if log := s.weir("audit"); !strings.Contains(log, "restoreMachine") {
		t.Errorf("the audit log lacks the restores:\n%s", log)
	}
}

//weir:full-only
func TestOnlyItsGatewayRestoresAMachine(t *testing.T) {
	s, later := startSite(t), disks{random(3, diskBytes), random(4, diskBytes)}
	s.protect(disks{text(1, diskBytes), text(2, diskBytes)})
	s.weir("restore", "web", "--at", "good", "--yes")
	s.awaitEnd()
	s.change(later)
	s.weir("snapshot", "create", "web-hda@later")

	testenv.Until(t, "encryption after a restore is noticed", func() bool {
		v, _ := s.gateway.Client.Volume(t.Context(), "web-hda")
		return v.Scrambled > 0
	})

	s.refused(s.node, "cannot overwrite", "web", "--at", "good", "--yes")
	if _, err := client.Do(t.Context(), s.startGateway("gw2").Client, calls.RestoreMachine, restoreTo("good")); err == nil {
		t.Error("another gateway has restored the machine")
	}

	s.refused(s.gateway, "no point is as old", "web", "--at", "2 days ago", "--yes")
	s.refused(s.gateway, "inside the data directory", "web", "--at", "good", "--yes", "--as", "x", "--dir", s.gateway.Data)
	s.refused(s.gateway, "cannot be the name", "web", "--at", "good", "--yes", "--as", "../x")
	s.refused(s.gateway, "leave out --disk", "web", "--at", "good", "--yes", "--disk", "hdb="+s.Images[1])

	s.must(os.Remove(s.Images[1]))
	s.weir("restore", "web", "--at", "1 second ago", "--dry-run")
	s.weir("restore", "web", "--at", "later", "--yes", "--no-undo")
	s.awaitEnd()

	_, err := s.try(s.node, "failover", "gw/web", "--force", "--instant", "--dir", t.TempDir())
	s.must(err)
	s.refused(s.gateway, "standby site", "web", "--at", "good", "--yes", "--no-undo")
	s.want("web", later)
}

// sendServer makes the contents the newest point of the server db, which has the disks sda, sdb and
// so on.
func (s *site) sendServer(contents ...[]byte) (end uint64) {
	ctx, gateway, begin := s.t.Context(), remote.Target{Client: s.gateway.Client}, api.RoundBegin{Identity: "db"}
	for i, content := range contents {
		begin.Disks = append(begin.Disks, api.SourceDisk{
			Name:      fmt.Sprintf("sd%c", 'a'+i),
			Size:      int64(len(content)),
			BlockSize: 512,
		})
	}

	round, err := gateway.BeginRound(ctx, "db", begin)
	s.must(err)

	for i, content := range contents {
		for off := 0; off < len(content); off += 1 << 20 {
			s.must(gateway.WriteRound(ctx, api.RoundDiskName{
				Machine: "db",
				Round:   round.ID,
				Disk:    begin.Disks[i].Name,
			}, content[off:][:1<<20], int64(off)))
		}
	}

	sealed, err := gateway.SealRound(ctx, "db", round.ID, api.RoundSeal{})
	s.must(err)
	return sealed.End
}

func TestGuideRestoreOfServer(t *testing.T) {
	s, good, later := startSite(t), random(1, 5<<20), random(2, 5<<20)
	clear(good[2<<20+4096 : 3<<20])
	_, err := client.Do(t.Context(), s.gateway.Client, calls.StartProtection, calls.StartProtectionIn{
		OfMachine: calls.OfMachine{Machine: "db"},
		Body:      api.ProtectionStart{ProtectionSettings: api.ProtectionSettings{Kind: api.SourceServer}},
	})
	s.must(err)

	first := fmt.Sprint("db-sda@", s.sendServer(good))
	testenv.Eventually(t, "the point is committed", func() error {
		_, err := s.try(s.gateway, "snapshot", "name", first, "before-upgrade")
		return err
	})

	s.sendServer(later)
	device := filepath.Join(s.dir, "device")
	args := []string{"db", "--at", "before-upgrade", "--yes", "--disk", "sda=" + device}
	for text, content := range map[string][]byte{"and needs": later[:1<<20], "not a raw disk": append([]byte("QFI\xfb\x00\x00\x00\x03"), later...)} {
		s.must(os.WriteFile(device, content, 0o600))
		s.refused(s.gateway, text, args...)
	}

	s.must(os.WriteFile(device, later, 0o600))
	s.refused(s.gateway, "rescue system", args[:4]...)

	before := s.link.down.Load()
	held, resume := s.link.holdWhen(func() bool { return s.link.down.Load()-before > 3<<20 })
	defer resume()

	command := exec.CommandContext(t.Context(), s.binary, append([]string{"restore", "--admin", s.gateway.Addresses.Admin}, args...)...)
	s.must(command.Start())
	testenv.Until(t, "the disk is half-written", held)
	s.must(command.Process.Kill())
	_ = command.Wait() // it reports the signal
	resume()

	if half := s.read(device); !leaf.IsZero(half[:1<<20]) || !leaf.IsZero(half[4<<20:]) {
		t.Error("the half-written disk has partition tables")
	}

	r := guide.Follow(t, t.Context(), s.binary, "restore-host.md", "Restore a physical server")
	r.On("rescue", s.gateway.Data)
	r.Replace("/dev/nvme0n1", device)
	restored := r.Run("--disk")

	if !bytes.Equal(s.read(device), good) {
		t.Error("the disk differs from the point")
	}

	before = s.link.up.Load()
	s.sendServer(good)
	if s.awaitEnd(); s.link.up.Load()-before > 1<<20 {
		t.Errorf("the next round has sent %d bytes", s.link.up.Load()-before)
	}
	if s.undo(restored); !bytes.Equal(s.read(device), later) {
		t.Error("the undo has not brought back the newest point")
	}
	if !testing.Short() {
		s.rescueToBlockDevice(device, good)
	}
}

// rescueToBlockDevice restores the server to a loop device on a file.
func (s *site) rescueToBlockDevice(file string, want []byte) {
	testenv.NeedRoot(s.t, "for a loop device")
	losetup := func(args ...string) string {
		out, err := harness.Run(s.t.Context(), append([]string{"losetup"}, args...)...)
		s.must(err)
		return strings.TrimSpace(out)
	}

	device := losetup("--find", "--show", "--sector-size", "4096", file)
	defer losetup("--detach", device)

	args := []string{"restore", "db", "--at", "before-upgrade", "--yes", "--disk", "sda=" + device}
	s.refused(s.gateway, "sectors of 4096 bytes", args[1:]...)
	losetup("--sector-size", "512", device)
	mounted, err := os.OpenFile(device, os.O_EXCL, 0)
	s.must(err)
	s.refused(s.gateway, "unmount", args[1:]...)
	s.must(mounted.Close())

	if s.weir(args...); !bytes.Equal(s.read(file), want) {
		s.t.Error("the device differs from the point")
	}
}
