package reverter

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/recordfile"
)

// Without its record, half of a revert would look like ordinary writes.
func TestLossOfBothFilesIsDetected(t *testing.T) {
	var files durable.Files
	dir := t.TempDir()
	if err := errors.Join(record{To: 7}.store(files, dir), recordFile(dir).Remove(files)); err != nil {
		t.Fatal(err)
	}

	_, err := Open(Options{Files: files, Dir: dir})
	if !errors.Is(err, recordfile.ErrDamaged) || !strings.Contains(api.ProblemOf(err).Action, markerName) {
		t.Fatalf("got %v, want damage and the advice to remove the marker", err)
	}

	removeErr := os.Remove(filepath.Join(dir, markerName))
	if _, err := loadRecord(files, dir, nil); err != nil {
		t.Errorf("after following the advice: %v (%v)", err, removeErr)
	}
}
