package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/durable/damagetest"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/manifest"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// sharedStore is a lone node n1 with snapshots of two groups that share blocks. It has no standby
// disk that could repair them.
type sharedStore struct {
	t         *testing.T
	c         *testCluster
	mem       *buckettest.Memory // nil without a bucket
	gateways  []*borrowingGateway
	snapshots []writtenSnapshot
	destroyed []byte // the former bytes of the damaged frames; random blocks are stored uncompressed
	hitDeltas bool   // the damaged pack has deltas
}

type writtenSnapshot struct {
	name    string
	point   ident.Point
	volume  ident.VolumeID
	content []byte
}

const sharedBytes = 128 << 10

// The edited snapshots have a change in each of the shared blocks in this range.
const (
	editsFrom = 16 << 10
	editsTo   = 80 << 10
)

// deltaPack is the kind of a pack with deltas.
const deltaPack = "deltas"

func hasDeltas(name string, content []byte) bool {
	frame, _ := pack.ParseFrame(content[min(len(content), pack.HeaderBytes):], pack.HeaderBytes)
	head, err := storepack.ParseHead(frame.Payload)
	return strings.HasSuffix(name, ".pack") && err == nil && head.HasDeltas()
}

// awaitDeltas restarts n1, so that its open pack can become cold, and waits until it has stored
// deltas.
func (c *testCluster) awaitDeltas() {
	c.stop("n1")
	opt := c.options("n1")
	opt.coldAfter = 50 * time.Millisecond
	c.openWith("n1", opt)
	testenv.Until(c.t, "the edits are stored as deltas", func() bool {
		names, _ := filepath.Glob(filepath.Join(c.dir, "n1", "replica", "store", "*.pack"))
		return slices.ContainsFunc(names, func(name string) bool {
			content, _ := os.ReadFile(name) // it may just have been deleted
			return hasDeltas(name, content)
		})
	})
}

// addDeltas adds the edited snapshots to a stopped node.
func (s *sharedStore) addDeltas() {
	s.c.start("n1")
	for i, g := range s.gateways {
		for off := int64(editsFrom); off < editsTo; off += leaf.BlockSize {
			g.Write(noise(uint64(off)+uint64(i), 512), off)
		}
		s.snapshot(g, "edited")
	}
	s.c.awaitDeltas()
	s.c.stop("n1")
}

// mayBeLost reports whether the damage has hit a block with this content, its delta or its base.
func (s *sharedStore) mayBeLost(w writtenSnapshot, off int64) bool {
	block := w.content[off:][:leaf.BlockSize]
	if edited := w.name == "edited" && off >= editsFrom && off < editsTo; edited {
		return s.hitDeltas || bytes.Contains(s.destroyed, block[512:])
	}
	return !leaf.IsZero(block) && bytes.Contains(s.destroyed, block)
}

// newSharedStore returns the store with its node stopped.
func newSharedStore(t *testing.T, withBucket bool) *sharedStore {
	s := &sharedStore{t: t, c: newTestCluster(t).withConstantLeafKey()}
	s.c.real = true
	if withBucket {
		s.useBucket(0)
	}

	opt := s.c.options("n1")
	opt.coldAfter = 50 * time.Millisecond
	n := s.c.openWith("n1", opt)
	s.must(n.WaitReady(t.Context()))

	if withBucket {
		testenv.Until(t, "references are enabled", n.bucket.AllowsReferences)
	}

	for range 2 {
		g := s.c.borrowingGateway("gw", sweepVolumeBytes, nil)
		s.gateways = append(s.gateways, g)
		g.Write(noise(1, sharedBytes), 0)
		s.snapshot(g, "first")
		s.settle()
	}

	testenv.Until(t, "the groups share their blocks", func() bool {
		if !withBucket {
			return n.StoreUsage().PackBytes < 2*sharedBytes
		}
		return !slices.ContainsFunc(s.c.objects(), func(o meta.Object) bool { return o.Group == s.gateways[1].Group() })
	})

	s.gateways[0].Write(noise(2, sweepVolumeBytes-sweepBulkAt), sweepBulkAt)
	for i, g := range s.gateways {
		g.Write(noise(uint64(3+i), 96<<10), 96<<10)
		s.snapshot(g, "second")
		g.Write(make([]byte, 8<<10), 0)
		g.Write(noise(uint64(5+i), 8<<10), 100<<10)
		s.snapshot(g, "third")
	}

	s.settle()
	s.c.stop("n1")
	return s
}

func (s *sharedStore) must(errs ...error) {
	s.t.Helper()
	if err := errors.Join(errs...); err != nil {
		s.t.Fatal(err)
	}
}

func (s *sharedStore) useBucket(localMax int64) {
	s.mem = buckettest.New()
	s.c.bucket = func(string) Bucket {
		return Bucket{
			Client:         s.mem,
			LiftAfter:      40 * time.Millisecond,
			CacheBytes:     -1,
			LocalMax:       localMax,
			OrphanInterval: time.Millisecond,
		}
	}
}

func (s *sharedStore) snapshot(g *borrowingGateway, name string) {
	p := g.Commit()
	testenv.Until(s.t, "n1 has the point", func() bool { return s.c.nodes["n1"].store.Copies.Verified(p.Group) == p })
	_, err := rpc.NewProviderClient(s.c.client()).NamePoint(s.t.Context(), &rpc.NamePointRequest{Point: rpc.FromPoint(p), Name: name})
	s.must(err)
	s.snapshots = append(s.snapshots, writtenSnapshot{name, p, g.Volume(), g.Content()})
}

// settle waits until the bucket alone has all snapshots with their names.
func (s *sharedStore) settle() {
	if s.mem == nil {
		return
	}

	for _, w := range s.snapshots {
		s.c.told("n1", w.point.Group)

		testenv.Until(s.t, "the manifest names the snapshot", func() bool {
			r, err := manifest.Open(s.t.Context(), s.c.nodes["n1"].bucket, w.point.Group, nil)
			if err != nil {
				return false
			}
			defer r.Close()
			state, err := meta.Restore(bytes.NewReader(r.About))
			s.must(err)
			e, _ := state.Find(w.point)
			return e.Name == w.name
		})
	}
}

func (s *sharedStore) remove(paths ...string) {
	for _, path := range paths {
		s.must(os.RemoveAll(filepath.Join(s.c.dir, path)))
	}
}

// files returns the objects of the bucket, or else the files of the store, by their full names.
func (s *sharedStore) files() damagetest.Files {
	files := damagetest.Files{}
	if s.mem == nil {
		dir := filepath.Join(s.c.dir, "n1", "replica", "store")
		for name, b := range damagetest.Read(s.t, dir, 4*sweepVolumeBytes) {
			if storepack.NumberOf(name) != 0 {
				files[filepath.Join(dir, name)] = b
			}
		}
		return files
	}

	for _, name := range s.mem.Names("") {
		b, err := s.mem.Get(s.t.Context(), name, 0, -1)
		s.must(err)
		files[name] = b
	}

	return files
}

// damage damages a file or object whose kind contains part. With shared, it prefers the one with
// the shared blocks.
func (s *sharedStore) damage(part string, how damagetest.Damage, shared bool, rng *rand.Rand, sectors *badSectors) {
	files := s.files()
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(files)), func(name string) bool {
		if hasDeltas(name, files[name]) {
			name = deltaPack
		} else if s.mem == nil {
			name = damagetest.KindOf(filepath.Base(name))
		}
		return !strings.Contains(name, part)
	})
	if len(names) == 0 {
		s.t.Fatalf("no such file among %s", slices.Collect(maps.Keys(files)))
	}

	name := names[rng.IntN(len(names))]
	if i := slices.IndexFunc(names, func(name string) bool { return bytes.Contains(files[name], noise(1, 64)) }); shared && i >= 0 {
		name = names[i]
	}

	content, path := files[name], name
	s.hitDeltas = part == deltaPack
	if s.mem != nil {
		path = filepath.Join(s.t.TempDir(), "object")
		s.must(os.WriteFile(path, content, 0o600))
	}

	at := int(damagetest.Files{path: content}.Apply(s.t, "", path, how, nil, rng))
	const reach = storepack.SlotBytes + 2*damagetest.PageBytes
	s.destroyed = content[max(0, at-reach):min(len(content), at+reach)]

	switch how {
	case damagetest.Delete:
		s.destroyed = content
	case damagetest.Truncate:
		s.destroyed = content[max(0, at-reach):]
	case damagetest.FailReads:
		s.must(sectors.add(path, int64(at)))
	}

	if s.mem != nil {
		s.mem.Lose(name)
		if b, err := os.ReadFile(path); err == nil {
			s.must(s.mem.Put(s.t.Context(), name, b, false))
		}
	}
}

func (s *sharedStore) recover(force Force) (Recovered, error) {
	opt := s.c.options("n1")
	opt.Listen = s.c.addrs["n1"]
	return Recover(s.t.Context(), opt, force, func(int64, int64) {})
}

// check compares each block of each snapshot on one node with what was written. Only a destroyed
// block may fail, and then a scrub must list it, and so must result unless that is nil. check
// returns the number of such blocks.
func (s *sharedStore) check(node string, result *Rebuilt) (lost int) {
	n, block := s.c.nodes[node], make([]byte, leaf.BlockSize)
	testenv.Until(s.t, node+" has caught up", n.raft.CaughtUp)
	report, err := n.store.Copies.Scrub(s.t.Context(), 0)
	s.must(err)

	for _, w := range s.snapshots {
		r, err := n.store.Copies.Point(w.point)
		if e, _ := n.Find(w.point); err != nil || e.Name != w.name {
			s.t.Fatalf("snapshot %s is called %q on %s: %v", w.name, e.Name, node, err)
		}

		for off := int64(0); off < sweepVolumeBytes; off += leaf.BlockSize {
			covers := func(d replica.Damage) bool {
				return d.Off <= off && off < d.Off+d.Len && slices.Contains(d.Points, w.point)
			}

			switch want, err := w.content[off:][:leaf.BlockSize], r.ReadStored(w.volume, block, off); {
			case err == nil && bytes.Equal(block, want):
			case err == nil:
				s.t.Fatalf("wrong data at %d of snapshot %s", off, w.name)
			case !s.mayBeLost(w, off):
				s.t.Fatalf("an undamaged block of snapshot %s is lost: %v", w.name, err)
			case !slices.ContainsFunc(report.Damages, covers):
				s.t.Fatalf("the scrub does not list a lost block of snapshot %s: %v", w.name, err)
			case result != nil && !slices.ContainsFunc(result.Lost, func(l replica.LostRange) bool { return covers(l.Damage) }):
				s.t.Fatalf("the command does not list a lost block of snapshot %s: %v", w.name, err)
			default:
				lost++
			}
		}
	}

	return lost
}

// The steps that follow the damage.
const (
	stepRecover      = "recover"               // Raft's directory is lost
	stepRecoverPacks = "recover-without-index" // the index is lost too; with a bucket, the whole node
	stepRebuild      = "rebuild"
	stepJoin         = "join"   // a new node copies the points, and later loses its index
	stepSwitch       = "switch" // the node is switched to a bucket, and recovered from that alone
)

// follow takes a step, and returns the node to check and the result of the step's command, if it
// has one.
func (s *sharedStore) follow(step string) (node string, result *Rebuilt) {
	switch step {
	case stepRebuild:
		s.remove("n1/replica/index")
		opt := s.c.options("n1")
		out, err := RebuildIndex(s.t.Context(), opt.DataDir, Encryption{}, opt.Bucket, opt.Logger, func(int64, int64) {})
		s.must(err)
		s.c.start("n1")
		return "n1", &out
	case stepJoin:
		s.c.start("n1")
		n := s.c.start("n2")
		for _, g := range s.gateways {
			testenv.Until(s.t, "n2 has copied the group", func() bool { return n.store.Copies.Verified(g.Group()) == g.Commit() })
		}

		s.check("n2", nil)
		testenv.Until(s.t, "the manifests are written", func() bool {
			return n.store.Copies.PendingManifests()+s.c.nodes["n1"].store.Copies.PendingManifests() == 0
		})

		s.c.stop("n2")
		s.remove("n2/replica/index")
		s.c.start("n2")
		return "n2", nil
	case stepSwitch:
		s.useBucket(0)
		s.c.start("n1")
		s.check("n1", nil)
		s.settle()
		s.c.stop("n1")
		s.remove("n1")
	case stepRecoverPacks:
		if s.remove("n1/replica/index"); s.mem != nil {
			s.remove("n1")
		}
	}

	s.remove("n1/raft")
	out, err := s.recover(Force{})
	if err != nil || out.IndexKept != (step == stepRecover) {
		s.t.Fatalf("recovered %+v, %v", out.Outcome, err)
	}

	s.c.start("n1")
	return "n1", &out.Result
}

type recoveryJob struct {
	withBucket bool
	part       string
	how        damagetest.Damage
	step       string
}

func recoveryJobs() (jobs []recoveryJob) {
	if testing.Short() {
		return []recoveryJob{
			{false, "N.pack", damagetest.Delete, stepJoin},
			{false, "linked.pack", damagetest.Flip, stepRecover},
			{true, "/packs/", damagetest.Delete, stepRecoverPacks},
			{false, "N.pack", damagetest.Truncate, stepRebuild},
			{false, deltaPack, damagetest.Flip, stepSwitch},
		}
	}

	for _, step := range []string{stepRecover, stepRecoverPacks, stepRebuild, stepJoin, stepSwitch} {
		for _, how := range []damagetest.Damage{damagetest.Flip, damagetest.Zero, damagetest.Truncate, damagetest.Delete, damagetest.FailReads} {
			for _, part := range []string{"N.pack", "linked.pack", ".refs", ".heads", deltaPack} {
				jobs = append(jobs, recoveryJob{false, part, how, step})
			}
			if step == stepSwitch || how == damagetest.FailReads {
				continue
			}
			jobs = append(jobs, recoveryJob{true, "/packs/", how, step}, recoveryJob{true, "/catalogues/", how, step})
			if step == stepRecover || step == stepJoin { // for the loss of both a manifest and the index, see TestRecoveryCanBeRepeated
				jobs = append(jobs, recoveryJob{true, "/past/", how, step})
			}
		}
	}

	return jobs
}

// TestRecoveryDamageSweep damages each kind of file of a store or a bucket in each way, before a
// recovery, a rebuild, a joining node or a switch to a bucket. Every snapshot must keep all
// undamaged blocks, and replication must continue.
//
//weir:no-race
//weir:extra
func TestRecoveryDamageSweep(t *testing.T) {
	seed, sectors := testenv.Seed(t), installBadSectors(t)
	var counts damagetest.Counts
	var running errgroup.Group
	running.SetLimit(8) // a case mostly waits for elections

	for i, j := range recoveryJobs() {
		running.Go(func() error {
			t.Run(fmt.Sprintf("%s/%s/%s", j.step, strings.Trim(j.part, "/."), j.how), func(t *testing.T) {
				outcome := damagetest.Failed
				defer func() { counts.Add(outcome) }()

				s := newSharedStore(t, j.withBucket)
				if !j.withBucket {
					s.addDeltas()
				}

				s.damage(j.part, j.how, (seed+uint64(i))%2 == 1, rand.New(rand.NewPCG(seed, uint64(i))), sectors)
				node, result := s.follow(j.step)
				if j.withBucket && (j.how == damagetest.Flip || j.how == damagetest.Zero) {
					result = nil // the commands download no content
				}

				lost := s.check(node, result)
				for _, g := range s.gateways {
					g.Write(noise(9, sweepBulkAt), 0)
					g.shows(s.c, noise(9, sweepBulkAt))
				}

				if outcome = damagetest.ByCommand; lost > 0 {
					outcome = damagetest.BlocksLost
				}
			})

			return nil
		})
	}

	_ = running.Wait() // the cases report through t
	t.Log(&counts)
}
