package index

import (
	"context"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"github.com/weirstor/weir/intercept/ident"
)

// count computes the group's stored size while points are added and forgotten.
func (m *model) count() {
	c, err := m.db.BeginCount(m.group)
	m.must(err)
	if _, ok := m.db.Sizes.Of(m.group); ok {
		m.t.Fatal("the group is known while it is counted")
	}
	m.intake(rapid.Bool().Draw(m.t, "commit"))
	m.forget()
	m.must(c.Run(m.t.Context(), func(uint32) float64 { return 100 }))
	if _, ok := m.db.Sizes.Of(m.group); !ok {
		m.t.Fatal("a group that was counted is not known")
	}
}

// checkHeld compares the group's recorded size with the pack counts. All packs belong to the group.
func (m *model) checkHeld() {
	got, ok := m.db.Sizes.Of(m.group)
	if want := m.db.Packs.Sum().Live; ok && got.Blocks != want {
		m.t.Fatalf("the group holds %d blocks, packs have %d", got.Blocks, want)
	}
}

func TestSizeWhileCounting(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &model{
			t:      t,
			fs:     vfs.NewMem(),
			group:  ident.GroupID{UUID: ident.UUID{9}},
			points: map[uint64]map[at]Slot{},
			ids:    map[uint64]*Point{},
		}

		m.db = openDB(t, m.fs)
		defer func() { _ = m.db.Close() }()

		for range rapid.IntRange(1, 10).Draw(t, "steps") {
			switch rapid.IntRange(0, 5).Draw(t, "step") {
			case 0:
				m.count()
			case 1:
				m.forget()
			default:
				m.intake(true)
			}
		}

		m.count()
		m.check()
	})
}

func TestSizeBytes(t *testing.T) {
	var h Size
	for _, step := range []struct {
		name string
		sizeDelta
		want Size
	}{
		{"written", sizeDelta{born: 10, fresh: 10, bytes: 1000}, Size{10, 1000}},
		{"half of it forgotten", sizeDelta{dead: 5}, Size{5, 500}},
		{"taken up again", sizeDelta{born: 5}, Size{10, 1000}},
		{"rewritten", sizeDelta{born: 10, fresh: 10, bytes: 3000, dead: 10}, Size{10, 2000}},
		{"all forgotten", sizeDelta{dead: 10}, Size{}},
		{"more than there is", sizeDelta{dead: 3}, Size{}},
	} {
		if step.apply(&h); h != step.want {
			t.Fatalf("%s: %+v, want %+v", step.name, h, step.want)
		}
	}
}

func TestCountIsCutOff(t *testing.T) {
	db := openDB(t, vfs.NewMem())
	defer func() { _ = db.Close() }()

	g := ident.GroupID{UUID: ident.UUID{3}}
	k, err := db.Begin(g, 1)
	if err != nil {
		t.Fatal(err)
	}

	for slot := range uint64(2 * entriesPerCheck) {
		if err := k.PutSlot(1, slot, &Slot{}, nil, &Slot{{Leaf: 1, Loc: Loc{Block: 1}}}); err != nil {
			t.Fatal(err)
		}
	}

	p := samplePoint()
	p.Group, p.Number, p.Volumes = g, 1, []Volume{{Number: 1, Size: 1 << 30}}
	if err := k.Commit(p); err != nil {
		t.Fatal(err)
	}

	c, err := db.BeginCount(g)
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := c.Run(ctx, func(uint32) float64 { return 1 }); !errors.Is(err, context.Canceled) {
		t.Errorf("count of a set that closes: %v", err)
	}
	if _, ok := db.Sizes.Of(g); ok {
		t.Error("a group is known that was not counted to the end")
	}
}
