package store

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// noPacks is a packStore that is empty.
type noPacks struct{}

func (noPacks) Put(ident.GroupID, pack.ID, []byte) error { return nil }

func (noPacks) CheckSpace(ident.GroupID, int64) error { return nil }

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

// While the disk rejects writes, deletions are not recorded as done. They must be recorded once it
// recovers, without waiting for another deletion: acknowledgements from before a deletion do not
// count, so no commit could cause one.
func TestDeletionsAreRecordedLater(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "later")
	warned := make(chan struct{}, 100)
	log := slog.New(slog.NewTextHandler(onWrite(func() { warned <- struct{}{} }), nil))
	r, err := openPackDeleter(filepath.Join(dir, "freed"), noPacks{}, log)
	if err != nil {
		t.Fatal(err)
	}
	defer r.close()

	r.skip(7)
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

// packSet is a packStore that only remembers which packs it has.
type packSet struct {
	noPacks
	ids sync.Map
}

func (s *packSet) Put(_ ident.GroupID, id pack.ID, _ []byte) error {
	s.ids.Store(id, true)
	return nil
}

func (s *packSet) Has(id pack.ID) bool {
	_, ok := s.ids.Load(id)
	return ok
}

func (s *packSet) Delete(id pack.ID) error {
	s.ids.Delete(id)
	return nil
}

// TestAcknowledgedPackSurvivesReplay checks G4. A deletion alone writes no file. But once a deleted
// pack was stored again and acknowledged, a node that crashes and replays the deletion keeps the
// pack.
func TestAcknowledgedPackSurvivesReplay(t *testing.T) {
	ids := []pack.ID{{pack.AlgSHA256}}
	for name, acknowledge := range map[string]func(*PackDeleter, *packSet) (uint64, error){
		"Put": func(r *PackDeleter, _ *packSet) (uint64, error) { return r.Put(ident.GroupID{}, ids[0], nil) },
		"Has": func(r *PackDeleter, packs *packSet) (uint64, error) { // the pack arrived while the deletion was being finished
			packs.ids.Store(ids[0], true)
			_, freed, err := r.Has(t.Context(), ids, 7)
			return freed, err
		},
	} {
		path, packs := filepath.Join(t.TempDir(), "freed"), new(packSet)
		startAndDelete := func() *PackDeleter {
			r, err := openPackDeleter(path, packs, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(r.close)
			r.delete(7, ids)
			if _, _, err := r.Has(t.Context(), nil, 7); err != nil {
				t.Fatal(err)
			}
			return r
		}

		r := startAndDelete()
		if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: a deletion was recorded without need: %v", name, err)
		}
		if freed, err := acknowledge(r, packs); err != nil || freed != 7 {
			t.Fatalf("%s: acknowledged with index %d, want 7: %v", name, freed, err)
		}
		if startAndDelete(); !packs.Has(ids[0]) {
			t.Errorf("%s: the replay has deleted an acknowledged pack", name)
		}
	}
}
