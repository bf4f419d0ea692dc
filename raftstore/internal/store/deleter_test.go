package store

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// noPacks is a packStore that is empty.
type noPacks struct{}

func (noPacks) Put(ident.GroupID, pack.ID, []byte) error { return nil }

func (noPacks) Get(pack.ID) ([]byte, error) { return nil, os.ErrNotExist }

func (noPacks) Has(pack.ID) bool { return false }

func (noPacks) Delete(pack.ID) error { return nil }

func (noPacks) Usage() (int, int64) { return 0, 0 }

// onWrite is called with each line of a log.
type onWrite func()

func (f onWrite) Write(b []byte) (int, error) {
	f()
	return len(b), nil
}

// While the disk rejects writes, deletions are not recorded as done. They must be recorded once it recovers, without waiting for another
// deletion: acknowledgements from before a deletion do not count, so no commit could cause one.
func TestDeletionsAreRecordedLater(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "later")
	warned := make(chan struct{}, 100)
	log := slog.New(slog.NewTextHandler(onWrite(func() { warned <- struct{}{} }), nil))
	r, err := openPackDeleter(filepath.Join(dir, "freed"), noPacks{}, log)
	if err != nil {
		t.Fatal(err)
	}
	defer r.close()
	r.delete(7, []pack.ID{{pack.AlgSHA256}})
	<-warned
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, freed, err := r.Has(ctx, nil, 7); err != nil || freed != 7 {
		t.Errorf("carried out up to %d, want 7: %v", freed, err)
	}
}
