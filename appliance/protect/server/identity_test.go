package server

import (
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/tests/testenv"
)

// boot gives the server the disks vda, vdb and so on. Each argument is SLOT, SLOT:GUID or
// SLOT:GUID:SERIAL.
func (s fakeServer) boot(id string, disks ...string) {
	s.must(os.RemoveAll(s.Path("/sys")))
	s.put("/proc", "self/mountinfo", "", "sys/kernel/random/boot_id", id)

	for i, d := range disks {
		slot, guid, _ := strings.Cut(d, ":")
		guid, serial, _ := strings.Cut(guid, ":")
		name := "vd" + string(rune('a'+i))
		s.disk(fmt.Sprintf("pci0000:00/0000:00:0%s.0/virtio%d/block/%s", slot, i, name), fmt.Sprint("254:", i), "serial", serial)
		content := make([]byte, layout.ContentIDBytes)
		copy(content[512:], "EFI PART")
		copy(content[512+56:], guid)
		s.must(os.WriteFile(s.Path("/dev", name), content, 0o600))
	}
}

// protectedDevice starts an agent from the stored settings, and returns the device that it would
// copy, or "".
func (s fakeServer) protectedDevice() string {
	in, err := load(s.Host)
	s.must(err)
	agent := &source{installation: in, host: s.Host, log: slog.New(slog.DiscardHandler)}
	s.must(agent.followDisks())
	_, disks, err := agent.inspect()
	if err != nil {
		return ""
	}
	return disks[0].Device
}

func TestDiskWithoutSerialNumberIsFollowed(t *testing.T) {
	for _, c := range []struct{ name, before, after, want string }{
		{"another order", "1:A 2:B", "2:B 1:A", "vdb"},
		{"other slots", "1:A 2:B", "1:B 2:A", "vdb"},
		{"another disk in its place", "1:A 2:B", "1:B", ""},
		{"a new clone", "1:A", "2:A 1:A", "vdb"},
		{"only its clone", "1:A 2:A", "2:A", ""},
		{"no signatures", "1 2", "2 1", "vdb"},
		{"no signature and another slot", "1", "2", ""},
	} {
		for _, old := range []bool{false, true} {
			s := newFakeServer(t)
			s.boot("first", strings.Fields(c.before)...)
			chosen, err := s.inventory().choose(s.Host, []string{"vda"}, selection{})
			s.must(err)
			s.must(installation{selection: chosen}.save(s.Host))

			if old {
				s.put("/", settingsFile, `{"version": 1, "disks": [{"name": "vda", "device": "vda"}], "left_out": [{"device": "vdb"}], "named": true}`)
				if got := s.protectedDevice(); got != "vda" {
					t.Errorf("%s: the settings of release 0.3.0 select %q", c.name, got)
				}
			}

			s.boot("second", strings.Fields(c.after)...)
			if got := s.protectedDevice(); got != c.want {
				t.Errorf("%s, settings of 0.3.0 %t: the agent copies %q, want %q", c.name, old, got, c.want)
			}
		}
	}
}

func TestCopyOfServerWithoutSystemUUID(t *testing.T) {
	for _, c := range []struct {
		name, before, after string
		isCopy              bool
	}{
		{"reboot", "3:a:one", "4:a:one", false},
		{"reboot without serial numbers", "3:a", "3:a", false},
		{"one disk replaced", "3:a:one 4:b:two", "3:a:one 4:b:new", false},
		{"copy", "3:a:one", "3:a", true},
		{"prepared copy", "3:a", "3:a:weir-0123456789abcde", true},
		{"copy without serial numbers", "3:a", "4:a", true},
	} {
		s := newFakeServer(t)
		s.put("/etc", "machine-id", "1234")
		s.boot("first", strings.Fields(c.before)...)
		chosen, err := s.inventory().choose(s.Host, nil, selection{})
		s.must(err)
		s.must(installation{Settings: Settings{Machine: "db"}, Identity: s.Identity(), selection: chosen}.save(s.Host))

		s.boot("second", strings.Fields(c.after)...)
		if in, err := previous(s.Host); err != nil || (in.Machine == "") != c.isCopy {
			t.Errorf("%s: the installation is %+v, %v", c.name, in, err)
		}
	}
}

func TestReplacementDiskIsRecognized(t *testing.T) {
	for _, c := range []struct{ name, before, after, want string }{
		{"restored to a new disk", "1:A:old 2:B:other", "2:B:other 3:A:new", "vdb"},
		{"the new disk has no serial number", "1:A:old", "3:A", "vda"},
		{"the old disk had none", "1:A", "3:A:new", "vda"},
		{"the old disk is still there", "1:A:old", "3:A:new 1:A:old", "vdb"},
		{"other content", "1:A:old", "1:B:new", ""},
		{"no signatures", "1::old", "1::new", ""},
		{"an outdated clone that was left out", "1:A:old 2:A:clone", "2:A:clone", ""},
		{"two copies", "1:A:old", "1:A:new 2:A:newer", ""},
	} {
		s := newFakeServer(t)
		s.boot("first", strings.Fields(c.before)...)
		chosen, err := s.inventory().choose(s.Host, []string{"vda"}, selection{})
		s.must(err)
		s.must(installation{selection: chosen}.save(s.Host))
		s.boot("second", strings.Fields(c.after)...)

		if got := s.protectedDevice(); got != c.want {
			t.Errorf("%s: the agent copies %q, want %q", c.name, got, c.want)
		}
		if again, err := s.inventory().choose(s.Host, nil, chosen); c.want != "" && (err != nil || again.Disks[0].Name != "vda") {
			t.Errorf("%s: the disk does not keep its volume: %+v, %v", c.name, again.Disks, err)
		}
	}
}

func TestDiskIsFollowedAfterNewPartitionTable(t *testing.T) {
	s := newFakeServer(t)
	s.must(installation{selection: selection{Disks: []diskRef{{Name: "vda", Device: "vda"}}}}.save(s.Host))
	for _, step := range [][3]string{{"first", "1:A 2:B", "vda"}, {"first", "1:C 2:B", "vda"}, {"second", "2:B 1:C", "vdb"}} {
		s.boot(step[0], strings.Fields(step[1])...)
		if got := s.protectedDevice(); got != step[2] {
			t.Errorf("%q: the agent copies %q", step, got)
		}
	}
}

func TestSignaturesOfRealTools(t *testing.T) {
	testenv.Need(t, "sfdisk", "mke2fs", "mkfs.xfs")

	const uuid, digits = "11111111-2222-4343-8444-5566778899aa", "111111112222434384445566778899aa"
	for want, command := range map[string]string{
		"gpt:" + digits: `printf 'label: gpt\nlabel-id: ` + uuid + `\n' | sfdisk --no-reread --no-tell-kernel "$0"`,
		"mbr:78563412":  `printf 'label: dos\nlabel-id: 0x12345678\n' | sfdisk --no-reread --no-tell-kernel "$0"`,
		"ext:" + digits: `mke2fs -U ` + uuid + ` "$0" 4M`,
		"xfs:" + digits: `mkfs.xfs -m uuid=` + uuid + ` "$0"`,
		"":              "true",
	} {
		h := host.Host{Root: t.TempDir()}
		image := h.Path("/dev/vda")
		if out, err := exec.Command("sh", "-ec", `mkdir "$1"; truncate -s 320M "$0"; `+command, image, filepath.Dir(image)).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
		if got, err := readSignature(h, host.Disk{Device: "vda"}); got != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", command, got, err, want)
		}
	}
}
