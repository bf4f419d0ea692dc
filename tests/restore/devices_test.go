package restore

import (
	"bytes"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/testenv"
)

// TestDisksOfAServer has a server with /srv on its second disk. It gets files by the server's
// paths, and restores to right and wrong devices.
//
//weir:extra
func TestDisksOfAServer(t *testing.T) {
	testenv.Need(t, "sfdisk", "wipefs", "mkfs.ext4")

	s, dir := startSite(t), t.TempDir()
	sh := func(script string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil || script == "" {
			t.Fatalf("%q: %v\n%s", script, err, out)
		}
		return string(out)
	}

	sh(`mkdir -p sda.d/etc sda.d/srv sda.d/nfs sdb.d foreign.d; echo old | tee sda.d/srv/orders >sda.d/nfs/file; echo new >sdb.d/orders
		printf 'LABEL=sda / ext4\nLABEL=sdb /srv ext4\nnas:/x /nfs nfs\n' >sda.d/etc/fstab; truncate -s 6M large
		for d in sda sdb foreign; do
			truncate -s 4M $d; printf 'label: gpt\n2048,2M\n' | sfdisk --no-reread --no-tell-kernel $d; mkfs.ext4 -F -L $d -d $d.d -E offset=1048576 $d 2M
		done`)

	content := func(name string) []byte { return s.read(filepath.Join(dir, name)) }
	sda, sdb := content("sda"), content("sdb")
	_, err := client.Do(t.Context(), s.gateway.Client, calls.StartProtection, calls.StartProtectionIn{
		OfMachine: calls.OfMachine{Machine: "db"},
		Body:      api.ProtectionStart{ProtectionSettings: api.ProtectionSettings{Kind: api.SourceServer}},
	})
	s.must(err)

	first := fmt.Sprint("db-sda@", s.sendServer(sda, sdb))
	testenv.Eventually(t, "the point is committed", func() error {
		_, err := s.try(s.gateway, "snapshot", "name", first, "good")
		return err
	})

	expect := func(ok bool, pattern string, args ...string) (match string) {
		t.Helper()
		out, err := s.try(s.gateway, args...)
		if match = regexp.MustCompile("(?m)" + pattern).FindString(fmt.Sprint(out, "\n", err)); match == "" || ok != (err == nil) {
			t.Fatalf("%q: %v, without %q:\n%s", args, err, pattern, out)
		}
		return match
	}

	expect(true, "^new$", "snapshot", "get", "db@good", "/srv/orders", "--out", "-")
	serve := expect(false, "snapshot serve .*", "snapshot", "get", "db@good", "/nfs/file", "--out", "-")
	expect(true, "db-sdb@files", strings.Fields(serve)...)
	s.weir("clone", "delete", "files")

	// The search follows the machine's mounts to the disk on which the file was lost.
	expect(true, "^The search has found no earlier version of /srv/orders", "snapshot", "find", "db", "srv/orders")
	sh("cp sdb emptied; mkfs.ext4 -F -L sdb -E offset=1048576 emptied 2M")
	second := fmt.Sprint("db-sda@", s.sendServer(sda, content("emptied")))
	testenv.Eventually(t, "the second point is committed", func() error {
		_, err := s.try(s.gateway, "snapshot", "ls", second)
		return err
	})

	get := expect(true, "weir snapshot get .*", "snapshot", "find", "db", "srv/orders")
	words := strings.Split(strings.TrimSpace(sh("printf '%s\\n' "+get)), "\n")
	expect(true, "^new$", append(words[1:], "--out", "-")...)

	to := func(device, flag string) []string {
		return []string{"restore", "db", "--at", "good", flag, "--disk", "sda=" + filepath.Join(dir, device)}
	}

	expect(true, `holds this server's disk sda \(gpt: ext4\)$`, to("sda", "--dry-run")...)
	expect(true, "holds data that is not in the point", to("foreign", "--dry-run")...)
	erase := expect(false, "wipefs .*", to("sdb", "--yes")...)

	if !bytes.Equal(content("sdb"), sdb) {
		t.Fatal("the server's other disk was changed")
	}

	sh(erase)
	if expect(true, "holds no partition table", to("sdb", "--yes")...); !bytes.Equal(content("sdb"), sda) {
		t.Error("the disk differs from the point")
	}

	sh(expect(true, "sfdisk .*", to("large", "--yes")...))
	if out := sh("sfdisk --verify large"); !strings.HasPrefix(out, "large:\nNo errors") {
		t.Errorf("the larger disk's partition table: %s", out)
	}
}
