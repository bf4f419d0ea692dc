package clustersettings

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/weirstor/weir/appliance/backup"
	"github.com/weirstor/weir/raftstore/meta"
)

func TestStoredRevocationsAndLocks(t *testing.T) {
	revocations, _ := Restored("testdata")
	cmd, err := meta.Decode(revocations)
	bans := []meta.Ban{{Subject: meta.Subject{Role: "gateway", Name: "gw2"}, Before: 1000}}
	if keys, ok := cmd.(*meta.SetKeys); !ok || !slices.Equal(keys.Bans, bans) {
		t.Errorf("revocations: %+v, %v", cmd, err)
	}
	text, err := os.ReadFile(filepath.Join("testdata", backup.RestoredClusterFile))
	want := []lock{{GroupID: "01010101-0101-0101-0101-010101010101", Days: 30, QuotaBytes: 1 << 20, Pending: true}}
	if got := decodeOrEmpty(text).Locks; !slices.Equal(got, want) {
		t.Errorf("locks: %+v, %v", got, err)
	}
}
