package firstboot

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/backup"
)

// backupOf returns a backup whose key file contains text.
func backupOf(t *testing.T, text string) []byte {
	t.Helper()
	dir := t.TempDir()
	var b bytes.Buffer
	err := errors.Join(os.Mkdir(filepath.Join(dir, "certs"), 0o700), os.WriteFile(filepath.Join(dir, "certs/node.key"), []byte(text), 0o600),
		backup.Save(&b, dir, "", time.Unix(0, 0)))
	if err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// A new appliance restores a role's configuration from the medium with its boot settings once, and
// never over the role's existing data.
func TestBackupBesideBootSettings(t *testing.T) {
	const key = "var/lib/weir/gateway/certs/node.key"
	b := newBench(t)
	var owned []string
	b.Own = func(path string) error {
		owned = append(owned, path)
		return nil
	}

	b.disk(t, "vdb", 1<<30)
	b.attachSettings(t, goodUserData, "instance-id: one")

	lay := func(content []byte) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(b.Dev, "medium.gateway"), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	whole := backupOf(t, "first")
	lay(whole[:len(whole)-2000])
	if _, err := b.Setup(t.Context()); !errors.Is(err, ErrSettings) || !errors.Is(err, backup.ErrDamaged) {
		t.Errorf("a backup that is cut off: %v", err)
	}

	lay(whole)
	if _, err := b.Setup(t.Context()); err != nil || b.read(t, key) != "first" {
		t.Fatalf("not restored: %v", err)
	}
	if !strings.Contains(strings.Join(owned, " ")+" ", "/gateway.restored/certs/node.key ") {
		t.Errorf("the role may not read it; it owns %q", owned)
	}

	lay(backupOf(t, "second"))
	b.attachSettings(t, goodUserData, "instance-id: two")
	if _, err := b.Setup(t.Context()); err != nil || b.read(t, key) != "first" {
		t.Errorf("what the role holds was replaced, or %v", err)
	}
	if left, _ := filepath.Glob(filepath.Join(b.data(), "*.restored")); len(left) > 0 {
		t.Errorf("left behind: %q", left)
	}
}
