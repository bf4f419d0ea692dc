package raftstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/durable/damagetest"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// sweepCase is a cluster with two snapshots and a standby disk, whose node n1 is stopped so that a
// file can be damaged.
type sweepCase struct {
	t      *testing.T
	c      *testCluster
	g      *borrowingGateway
	client *rpc.Client
	dir    string // of n1
	disk   string
	points map[ident.Point][]byte
	older  damagetest.Files // of n1 at the first snapshot
	onDisk []byte           // the content of the standby disk when n1 was stopped
	rng    *rand.Rand

	holding []byte // only files with these bytes are damaged

	outcome damagetest.Outcome
}

// The volume has a part that gets small changes, followed by one that arrives in a bulk pack.
const (
	sweepBulkAt      = 256 << 10
	sweepVolumeBytes = sweepBulkAt + 1<<20
)

func newSweepCase(t *testing.T, nodes int, policy string, seed uint64) *sweepCase {
	return newSweepCaseOn(t, startRealCluster(t, nodes), policy, seed)
}

func newSweepCaseOn(t *testing.T, c *testCluster, policy string, seed uint64) *sweepCase {
	s := &sweepCase{
		t:      t,
		c:      c,
		g:      c.borrowingGateway("gw", sweepVolumeBytes, nil),
		client: c.client(),
		dir:    filepath.Join(c.dir, "n1"),
		disk:   filepath.Join(t.TempDir(), "standby"),
		points: map[ident.Point][]byte{},
		rng:    rand.New(rand.NewPCG(seed, 0)),
	}

	s.g.Write(noise(1, 192<<10), 0)
	s.g.Write(noise(5, sweepVolumeBytes-sweepBulkAt), sweepBulkAt)
	first := s.snapshot("first")

	if linked, err := filepath.Glob(filepath.Join(s.dir, "replica", "store", "*-*.pack")); len(linked) == 0 && c.bucket == nil {
		t.Fatalf("the node has no linked pack: %v", err)
	}

	group, volume := s.g.Group(), s.g.Volume()
	_, err := rpc.NewProviderClient(s.client).AddDisk(t.Context(), &rpc.AddDiskRequest{Disk: &rpc.Disk{
		Group:      group.UUID[:],
		Volume:     volume.UUID[:],
		VolumeName: "v",
		Node:       "n1",
		Kind:       "raw",
		Place:      s.disk,
		Policy:     policy,
	}})
	if err := errors.Join(err, c.nodes["n1"].raft.Core().Snapshot().Error()); err != nil {
		t.Fatal(err)
	}

	s.awaitDisk(first) // after an interrupted change, the node could not rule out a foreign write
	c.stop("n1")
	s.older = s.files()
	c.start("n1")
	s.g.Write(noise(2, 32<<10), 16<<10)
	s.awaitDisk(s.snapshot("second"))

	if err := s.checkDisk(); err != nil {
		t.Fatal(err)
	}

	if c.bucket != nil {
		c.inBucket()
		c.told("n1", group)
	}

	c.stop("n1")
	s.onDisk = s.g.Content()
	return s
}

// awaitDisk waits until the standby disk holds p. It does not read the file, because the node would
// have to assume that a program which has it open also writes to it.
func (s *sweepCase) awaitDisk(p ident.Point) {
	testenv.Eventually(s.t, "the standby disk is up to date", func() error {
		_, err := rpc.NewProviderClient(s.client).WaitPoint(s.t.Context(), &rpc.WaitPointRequest{Point: rpc.FromPoint(p), Disks: true})
		return err
	})
}

func (s *sweepCase) snapshot(name string) ident.Point {
	p := s.g.Commit()
	s.points[p] = s.g.Content()
	s.g.shows(s.c, s.points[p])
	if _, err := rpc.NewProviderClient(s.client).NamePoint(s.t.Context(), &rpc.NamePointRequest{Point: rpc.FromPoint(p), Name: name}); err != nil {
		s.t.Fatal(err)
	}
	return p
}

func (s *sweepCase) files() damagetest.Files {
	files := damagetest.Read(s.t, s.dir, 2*sweepVolumeBytes)
	maps.DeleteFunc(files, func(_ string, b []byte) bool { return !bytes.Contains(b, s.holding) })
	return files
}

// damage damages a random file of the kind. It returns the file's path, or "" if there is no such
// file.
func (s *sweepCase) damage(kind string, how damagetest.Damage, sectors *badSectors) string {
	files := s.files()
	victims := files.Victims(kind, how, s.older)
	if len(victims) == 0 {
		return ""
	}

	victim := victims[s.rng.IntN(len(victims))]
	at, path := files.Apply(s.t, s.dir, victim, how, s.older, s.rng), filepath.Join(s.dir, victim)
	if how == damagetest.FailReads {
		if err := sectors.add(path, at); err != nil {
			s.t.Fatal(err)
		}
	}

	return path
}

func (s *sweepCase) open() error {
	opt := s.c.options("n1")
	opt.ScrubEvery = 500 * time.Millisecond
	var err error
	if opt.Listener, err = net.Listen("tcp", s.c.addrs["n1"]); err != nil {
		s.t.Fatal(err)
	}
	n, err := Open(opt)
	if err == nil {
		s.c.nodes["n1"] = n
	}
	return err
}

// start starts n1. If the node refuses, start does what the message says, and returns the name of
// that step.
func (s *sweepCase) start() (step string) {
	err := s.open()
	if err == nil {
		return ""
	}

	s.t.Log(err)

	switch text := err.Error(); {
	case strings.Contains(text, consensus.IdentityFile) && strings.Contains(text, "remove"):
		step, err = "remove", os.Remove(filepath.Join(s.dir, consensus.IdentityFile))
	case len(s.c.addrs) > 1:
		s.t.Fatal("a node with peers needs no operator")
	case !strings.Contains(text, "raft"):
		s.t.Fatal("the message does not name the damaged files")
	case strings.Contains(text, "weir provider recover --force"):
		step = "recover"
	default:
		s.t.Fatal("the message does not say what to do")
	}

	if step == "remove" && err == nil {
		if err = s.open(); err == nil {
			return step
		}
		if s.t.Log(err); len(s.c.addrs) > 1 || !strings.Contains(err.Error(), "weir provider recover --force") {
			s.t.Fatal("the advice did not help")
		}
	}

	opt := s.c.options("n1")
	opt.Listen = s.c.addrs["n1"]
	if _, err = Recover(s.t.Context(), opt, Force{RaftAside: true}, func(int64, int64) {}); err == nil {
		err = s.open()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return "recover"
}

// read compares a point with want on n1 alone. Wrong data fails the test, and an error is returned.
func (s *sweepCase) read(p ident.Point, want []byte) error {
	r, err := s.c.nodes["n1"].store.Copies.Point(p)
	if err != nil {
		return err
	}

	got := make([]byte, len(want))
	if s.c.nodes["n1"].LocalReader(p, s.g.Volume()).TryRead(got, 0) {
		s.compare(p, got, want)
	}

	for _, read := range []func(ident.VolumeID, []byte, int64) error{r.ReadAt, r.ReadStored} { // with and without the standby disk
		clear(got)
		if err := read(s.g.Volume(), got, 0); err != nil {
			return err
		}
		s.compare(p, got, want)
	}

	return nil
}

func (s *sweepCase) compare(p ident.Point, got, want []byte) {
	if !bytes.Equal(got, want) {
		s.outcome = damagetest.WrongData
		s.t.Fatalf("wrong data at point %v", p)
	}
}

func (s *sweepCase) checkDisk() error {
	got, err := os.ReadFile(s.disk)
	if err == nil && !bytes.Equal(got, s.g.Content()) {
		err = errors.New("the standby disk differs from the volume")
	}
	return err
}

// offerContent does the gateway's part after a scrub: it offers its content for the ranges that no
// node could repair.
func (s *sweepCase) offerContent() {
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Second)
	defer cancel()
	for _, d := range s.c.nodes["n1"].services.scrubs.Damages() {
		_, _ = rpc.NewPointsClient(s.client).Mend(ctx, &rpc.MendRequest{
			Node:   "n1",
			Group:  d.GetGroup(),
			Volume: d.GetVolume(), // the caller tries again
			Offset: d.GetOffset(),
			Data:   s.g.Content()[d.GetOffset():][:d.GetLength()],
		})
	}
}

// run damages a file, and checks that the cluster becomes healthy again. It sets the outcome.
func (s *sweepCase) run(kind string, how damagetest.Damage, sectors *badSectors) {
	path := s.damage(kind, how, sectors)
	if path == "" {
		s.outcome = damagetest.NotApplicable
		return
	}

	step := s.start()
	if s.c.bucket != nil { // scheduled scrubs skip the bucket
		s.awaitDisk(s.g.Commit())
		s.scrub()
		step = "scrub"
	}

	for p, want := range s.points {
		_ = s.read(p, want) // an error is allowed here
	}

	for off := int64(512); off < 192<<10; off += 64 << 10 {
		s.g.Write(noise(3, 512), off)
	}

	testenv.Eventually(s.t, "n1 has the newest point, and so has its standby disk", func() error {
		if s.c.nodes["n1"].IndexErr() != nil { // the status asks for a restart
			s.c.stop("n1")
			step = "restart" + s.start()
		}

		for _, d := range s.c.nodes["n1"].store.Copies.Disks() {
			if _, record, advised := strings.Cut(fmt.Sprint(d.Err), "run on the node:\n  rm "); advised && os.Remove(strings.Trim(record, "'")) == nil {
				step = "remove"
			}
		}

		s.offerContent()
		err := s.read(s.g.Commit(), s.g.Content())
		if err == nil && step != "recover" { // a recovered cluster has no standby disks
			err = s.checkDisk()
		}
		return err
	})

	outcome := damagetest.Automatic
	if step != "" {
		outcome = damagetest.ByCommand
	}

	for p, want := range s.points {
		if len(s.c.addrs) > 1 {
			testenv.Eventually(s.t, "the cluster has the snapshot", func() error { return s.readFromCluster(p, want) })
		} else if s.read(p, want) != nil {
			outcome = damagetest.BlocksLost
		}
	}

	if s.outcome = outcome; how == damagetest.FailReads && !sectors.wasRead(path) {
		s.outcome = damagetest.NotApplicable
	}
}

func (s *sweepCase) readFromCluster(p ident.Point, want []byte) error {
	volume := s.g.Volume()
	r, err := rpc.NewProviderClient(s.client).ReadPoint(s.t.Context(), &rpc.ReadPointRequest{
		Point:  rpc.FromPoint(p),
		Volume: volume.UUID[:],
		Length: sweepVolumeBytes,
	})
	if err == nil {
		s.compare(p, r.GetData(), want)
	}
	return err
}

// TestNodeDamageSweep damages each kind of file in a node's directory in each way. Reads must
// return the right bytes or an error. Replication must continue, and a command may be needed only
// if a message names it.
//
//weir:no-race
func TestNodeDamageSweep(t *testing.T) {
	seed := testenv.Seed(t)
	type job struct {
		nodes int
		kind  string
		how   damagetest.Damage
	}

	var jobs []job
	sectors := installBadSectors(t)

	t.Run("list", func(t *testing.T) {
		s := newSweepCase(t, 1, "refuse", seed)
		files := s.files()
		t.Logf("kinds of files: %s", files.Kinds())
		for _, kind := range files.Kinds() {
			for _, how := range append(slices.Clip(damagetest.Changes), damagetest.FailReads) {
				if len(files.Victims(kind, how, s.older)) > 0 {
					jobs = append(jobs, job{1, kind, how}, job{3, kind, how})
				}
			}
		}
	})

	if testing.Short() {
		rand.New(rand.NewPCG(seed, 1)).Shuffle(len(jobs), func(i, j int) { jobs[i], jobs[j] = jobs[j], jobs[i] })
		jobs = jobs[:min(len(jobs), 4)]
	}

	var counts damagetest.Counts
	var running errgroup.Group
	running.SetLimit(8) // a case mostly waits for elections

	for i, j := range jobs {
		running.Go(func() error {
			t.Run(fmt.Sprintf("%d/%s/%s", j.nodes, j.kind, j.how), func(t *testing.T) {
				s := newSweepCase(t, j.nodes, "refuse", seed+uint64(i))
				if j.nodes > 1 && s.rng.IntN(2) == 0 { // the node also has to catch up
					s.g.Write(noise(4, 32<<10), 40<<10)
					s.g.Commit()
				}
				defer func() { counts.Add(s.outcome) }()
				s.run(j.kind, j.how, sectors)
				t.Log(t.Name(), s.outcome)
			})
			return nil
		})
	}

	_ = running.Wait() // the cases report through t
	t.Log(&counts)
}

// TestStandbyDamageSweep damages a standby disk in each way while its node is running, and
// therefore reading from it. No read and no new point may be affected.
//
//weir:no-race
func TestStandbyDamageSweep(t *testing.T) {
	s := newSweepCase(t, 1, "resync", testenv.Seed(t))
	dir, name := filepath.Split(s.disk)
	older := damagetest.Read(t, dir, sweepVolumeBytes)
	s.c.start("n1")

	for i, how := range []damagetest.Damage{damagetest.Flip, damagetest.Zero, damagetest.Older, damagetest.Truncate, damagetest.Delete} {
		s.g.Write(noise(uint64(10+i), 512), 512)
		s.snapshot(string(how))
		testenv.Eventually(t, "the standby disk is up to date", s.checkDisk)
		at := damagetest.Read(t, dir, sweepVolumeBytes).Apply(t, dir, name, how, older, s.rng)

		for p, want := range s.points {
			if err := s.read(p, want); err != nil {
				t.Errorf("%s: %v", how, err)
			}
		}

		s.g.Write(noise(uint64(20+i), 512), at&^511^512) // needs the old content of the damaged block
		p := s.g.Commit()
		testenv.Eventually(t, "n1 has the newest point", func() error { return s.read(p, s.g.Content()) })
	}
}

// TestScrubRepairsStandbyDisk flips a bit in a standby disk without changing the time of its file.
func TestScrubRepairsStandbyDisk(t *testing.T) {
	s := newSweepCase(t, 1, "refuse", 1)
	info, err := os.Stat(s.disk)
	if err != nil {
		t.Fatal(err)
	}

	flipBit(t, s.disk, 5000)
	if err := os.Chtimes(s.disk, info.ModTime(), info.ModTime()); err != nil {
		t.Fatal(err)
	}

	n := s.c.start("n1")
	s.awaitDisk(s.g.Commit())
	r, err := n.store.Copies.ScrubLocal(t.Context(), replica.ScheduledScrub{})
	if err := errors.Join(err, s.checkDisk()); err != nil || r.DisksRepaired != 4096 || r.DisksFailed != 0 {
		t.Errorf("scrub: %+v, %v; want one repaired block", r, err)
	}
}

func TestDamagedIndexIsRebuiltAtStart(t *testing.T) {
	s := newSweepCase(t, 1, "refuse", 1)
	damageIndex(t, filepath.Join(s.dir, "replica", "index"))
	if step := s.start(); step != "" {
		t.Fatalf("the node needed the step %q", step)
	}
	for p, want := range s.points {
		if err := s.read(p, want); err != nil {
			t.Error(err)
		}
	}
}

// Pebble takes a log that has lost its end for one whose last write was interrupted. The node must
// not lose the point in it.
func TestLostEndOfIndexLog(t *testing.T) {
	s := newSweepCase(t, 1, "refuse", 1)
	logs, err := filepath.Glob(filepath.Join(s.dir, "replica", "index", "*.log"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("logs %v, %v", logs, err)
	}
	if err := os.Truncate(slices.Max(logs), 0); err != nil {
		t.Fatal(err)
	}
	if step := s.start(); step != "" {
		t.Fatalf("the node needed the step %q", step)
	}

	for p, want := range s.points {
		if err := s.read(p, want); err != nil {
			t.Error(err)
		}
	}
}
