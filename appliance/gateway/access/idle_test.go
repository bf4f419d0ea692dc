package access

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept/durable/recordfile"
)

var (
	idleHost = initiatorAt("10.0.0.1", "iqn.2026-11.test:idle", "")
	realHost = initiatorAt("10.0.0.2", "iqn.2026-11.test:real", "")
)

// Of two clients that have attached a volume, the first to write is the writer until it leaves.
func TestIdleLoginKeepsNobodyOut(t *testing.T) {
	for _, host := range []Client{realHost, nbdAt("10.0.0.2")} {
		table := open(t, t.TempDir(), noWait)
		idle := mustSit(t, table, idleHost)
		writer := mustSit(t, table, host)
		if !writer.ClaimWrite() || idle.ClaimWrite() {
			t.Errorf("%s is not the only writer", host)
		}

		writer.Detach()
		if !idle.ClaimWrite() {
			t.Errorf("the volume is not free after %s has left", host)
		}
		if _, err := sit(t, table, "web", host, false); err == nil {
			t.Errorf("%s is admitted beside a writer", host)
		}
	}
}

// After a crash, a host that has written keeps others out as soon as it has reconnected, and an
// idle one does not.
func TestIdleLoginsSurviveARestart(t *testing.T) {
	dir := t.TempDir()
	before := openKept(t, dir)
	mustSit(t, before, idleHost)
	mustSit(t, before, realHost).ClaimWrite()

	table := openKept(t, dir)
	idle := mustSit(t, table, idleHost)
	mustSit(t, table, realHost)

	if idle.ClaimWrite() {
		t.Error("the idle host may write beside the one that has the volume mounted")
	}

	idle.Ending(true, true, false)
	idle.Detach()
	if _, err := os.Stat(filepath.Join(dir, "idle-logins.json")); !os.IsNotExist(err) {
		t.Errorf("the record is kept without an idle login: %v", err)
	}
}

// The record as release 0.7.0 writes it is read, and a damaged one makes the host count as a
// writer.
func TestStoredIdleLogins(t *testing.T) {
	stored := `{"logins":[{"volume":"` + web.String() + `","initiator":"iqn.2026-11.test:idle"}]}`
	for content, wantIdle := range map[string]bool{stored: true, stored[:20]: false} {
		dir := t.TempDir()
		mustSit(t, openKept(t, dir), idleHost)

		file := filepath.Join(dir, "idle-logins.json")
		for _, name := range []string{file, file + recordfile.BackupSuffix} {
			if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}

		table := open(t, dir, noWait)
		if err := table.KeepAttachments(recordfile.File(filepath.Join(dir, "attachments.json")), func(text string) { t.Log(text) }); err != nil {
			t.Fatal(err)
		}

		mustSit(t, table, idleHost)
		if _, err := sit(t, table, "web", realHost, false); (err == nil) != wantIdle {
			t.Errorf("%s: the second login got %v", content, err)
		}
	}
}
