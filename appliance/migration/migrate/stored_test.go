package migrate

import (
	"os"
	"testing"

	"github.com/weirstor/weir/intercept/durable"
)

func TestStoredClosedMigration(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/closed")); err != nil {
		t.Fatal(err)
	}
	m, err := NewStore(durable.Files{}, dir).Load(func(text string) { t.Error(text) })
	if err != nil || m.State != Done || !m.Closed {
		t.Errorf("got %+v, %v", m, err)
	}
}
