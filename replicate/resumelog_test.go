package replicate

import (
	"bytes"
	"context"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/tests/testenv"
)

// countingLink is a store that counts the bytes of the packs that it is sent.
type countingLink struct {
	*store
	holdsCommit bool // Commit waits until the shipper stops

	carried    atomic.Int64
	committing atomic.Pointer[chain.Commit]
}

func (l *countingLink) PutPack(ctx context.Context, group ident.GroupID, term uint64, p pack.Pack) error {
	l.carried.Add(int64(p.Size))
	return l.store.PutPack(ctx, group, term, p)
}

func (l *countingLink) Commit(ctx context.Context, term uint64, c *chain.Commit, inline []pack.Pack) (uint64, error) {
	if l.holdsCommit {
		l.committing.Store(c)
		<-ctx.Done()
		return 0, ctx.Err()
	}
	return l.store.Commit(ctx, term, c, inline)
}

// startOn starts a shipper that sends small packs, and saves its progress after each.
func (r *rig) startOn(link Provider, sensitivity codec.Sensitivity) {
	ctx, cancel := context.WithCancel(context.Background())
	r.stop, r.done = cancel, make(chan error, 1)
	r.ship = NewShipper(Options{
		Group:    r.group,
		Provider: link,
		Gateway:  r.gateway,
		Logger:   slog.New(slog.DiscardHandler),
		Codec:    codec.Options{Sensitivity: sensitivity},
		Carried:  func() int64 { return 0 },
	})
	r.ship.progressInterval = 0
	go func() { r.done <- r.ship.Run(ctx) }()
}

// writeText writes content that compresses to about half, and seals it.
func (r *rig) writeText(random *rand.Rand, off, n int64) {
	r.t.Helper()
	p := make([]byte, n)
	for i := range p {
		p[i] = 'a' + byte(random.Uint32()%16)
	}
	if err := r.group.Volumes()[0].WriteAt(p, off, false); err != nil {
		r.t.Fatal(err)
	}
	if _, err := r.group.Seal(r.t.Context(), ""); err != nil {
		r.t.Fatal(err)
	}
}

// A restarted gateway sends only the rest of its epoch, although hosts have overwritten the start
// and its packs would come out differently.
func TestUploadContinuesAfterARestart(t *testing.T) {
	const size = 12 << 20
	for name, c := range map[string]struct {
		whileCut func(r *rig, random *rand.Rand)
		stopped  func(r *rig)
		resumes  bool
	}{
		"hosts write more": {resumes: true},
		"the log overflows": {resumes: true, whileCut: func(r *rig, random *rand.Rand) {
			v, p := r.group.Volumes()[0], bytes.Repeat([]byte{1}, 1<<20)
			for range 80 { // more than the log holds
				if err := v.WriteAt(p, 0, false); err != nil {
					r.t.Fatal(err)
				}
			}
		}},
		"the provider has deleted the packs": {stopped: func(r *rig) { clear(r.store.packs) }},
		"the file is damaged": {stopped: func(r *rig) {
			if err := os.WriteFile(filepath.Join(r.dir, "resume"), []byte("00000000 {}\n"), 0o600); err != nil {
				r.t.Fatal(err)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r, random := newRig(t), rand.New(rand.NewPCG(testenv.Seed(t), 0))
			r.volume("v", size)
			for off := int64(0); off < size; off += size / 6 {
				r.writeText(random, off, size/6)
			}

			// The last pack and the commit do not arrive.
			first := &countingLink{store: r.store, holdsCommit: true}
			r.startOn(first, codec.Fast)
			testenv.Until(t, "the packs are sent", func() bool { return first.committing.Load() != nil })
			packs := first.committing.Load().Packs
			delete(r.store.packs, packs[len(packs)-1].ID)

			r.writeText(random, 0, 4<<10)
			if c.whileCut != nil {
				c.whileCut(r, random)
			}
			_ = r.halt()
			if err := r.group.ResolveSent(false, nil, nil); err != nil {
				t.Fatal(err)
			}
			if c.stopped != nil {
				c.stopped(r)
			}

			// These epochs make the group merge those that wait.
			r.reopen()
			for range 5 {
				r.writeText(random, 0, 4<<10)
			}

			second := &countingLink{store: r.store}
			r.startOn(second, codec.Balanced)
			r.commit()
			r.same(r.group.Volumes()[0])

			before, after := first.carried.Load(), second.carried.Load()
			t.Logf("%d bytes before the restart, and %d after it", before, after)
			if resumed := after < size/3; resumed != c.resumes {
				t.Errorf("the upload was resumed: %v, want %v", resumed, c.resumes)
			}
			if records := r.group.SavedProgress(); len(records) > 0 {
				t.Errorf("%d records remain after the commit", len(records))
			}
		})
	}
}

// specifiedRecords returns the records of the example in the specification, as a group reads them.
func specifiedRecords(t testing.TB) [][]byte {
	spec, err := os.ReadFile("../docs/dev/formats/resume.md")
	if err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	group, err := intercept.Create(dir, intercept.Options{LogBudget: 16 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = group.Close() }()

	example := bytes.Join(regexp.MustCompile(`[0-9a-f]{8} \{.*\n`).FindAll(spec, -1), nil)
	if err := os.WriteFile(filepath.Join(dir, "resume"), example, 0o600); err != nil {
		t.Fatal(err)
	}
	return group.SavedProgress()
}

func TestResumeLogMatchesItsSpecification(t *testing.T) {
	records := specifiedRecords(t)
	start, marks := decodeResumeLog(records)
	if len(marks) != 2 {
		t.Fatalf("the example has %d marks, want 2", len(marks))
	}

	var log resumeLog
	log.Begin(start.Layout, marks)
	if got, want := bytes.Join(log.records, nil), bytes.Join(records, nil); !bytes.Equal(got, want) {
		t.Errorf("the code writes\n%s\nbut the specification has\n%s", got, want)
	}
}

// Whatever the records say, the epoch is encoded with the right state hash.
func FuzzResumeLog(f *testing.F) {
	f.Add(bytes.Join(specifiedRecords(f), []byte("\n")))
	content := flat(bytes.Repeat([]byte{1}, 1<<20))
	volume := ident.VolumeID{UUID: ident.UUID{15: 1}}

	f.Fuzz(func(t *testing.T, file []byte) {
		start, marks := decodeResumeLog(bytes.Split(file, []byte("\n")))
		encoder := codec.NewEncoder(codec.Options{IndexBytes: -1})
		encoder.SetResumeLog(&givenLog{layout: start.Layout, marks: marks})

		written := []codec.Extent{{Len: 1 << 20}}
		changes := []codec.VolumeChange{{Volume: volume, Size: 1 << 20, New: content, Extents: written}}
		sum, err := encoder.Encode(t.Context(), changes, func(pack.Pack) error { return nil })
		if err != nil || sum.Volumes[0].State != stateOf(volume, content) {
			t.Errorf("the state hash is wrong, or encoding fails: %v", err)
		}
	})
}

// givenLog is a resumeLog whose earlier attempt is given.
type givenLog struct {
	resumeLog
	layout codec.Layout
	marks  []codec.Mark
}

func (l *givenLog) Earlier(context.Context) (codec.Layout, []codec.Mark, error) {
	return l.layout, l.marks, nil
}
