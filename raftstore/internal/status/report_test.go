package status

import (
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/replicate/pack"
)

func TestStraysAreOldAndUnneeded(t *testing.T) {
	var ids []pack.ID
	var refs []pack.Ref
	for i := range 4 {
		id := pack.ID{pack.AlgSHA256, byte(i)}
		ids, refs = append(ids, id), append(refs, pack.Ref{ID: id})
	}

	needed := map[pack.ID]bool{ids[0]: true}
	isNeeded := func(id pack.ID) bool { return needed[id] }
	s := newOrphanTracker()
	now := time.Unix(1000, 0)
	if got := s.find(refs[:3], isNeeded, now, time.Hour, 10); len(got) > 0 {
		t.Errorf("strays at first sight: %v", got)
	}

	needed[ids[1]] = true
	if got := s.find(refs, isNeeded, now.Add(time.Hour), time.Hour, 10); !slices.Equal(got, ids[2:3]) {
		t.Errorf("after an hour %v, want the third alone", got)
	}

	needed[ids[1]] = false // it was needed in between, so its hour starts again
	if got := s.find(refs, isNeeded, now.Add(time.Hour), 0, 1); len(got) != 1 {
		t.Errorf("limited to one: %v", got)
	}
	if got := s.find(refs[3:], isNeeded, now.Add(2*time.Hour), time.Hour, 10); !slices.Equal(got, ids[3:]) {
		t.Errorf("after two hours %v, want the fourth", got)
	}
}

// An epoch that needs a day on the link keeps its first packs. They expire an hour after the last.
func TestLongUploadKeepsItsPacks(t *testing.T) {
	s, now := newOrphanTracker(), time.Unix(1000, 0)
	var refs []pack.Ref
	find := func(after time.Duration) int {
		now = now.Add(after)
		return len(s.find(refs, func(pack.ID) bool { return false }, now, time.Hour, 1000))
	}

	for i := range 24 * 6 {
		refs = append(refs, pack.Ref{ID: pack.ID{pack.AlgSHA256, byte(i)}})
		if n := find(10 * time.Minute); n > 0 {
			t.Fatalf("%d packs have expired when pack %d arrives", n, i)
		}
	}
	if n := find(time.Hour); n != len(refs) {
		t.Errorf("%d of %d packs of an abandoned upload have expired", n, len(refs))
	}
}
