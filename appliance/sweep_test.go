package appliance

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/intercept/durable/damagetest"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/target/shell"
	"github.com/weirstor/weir/tests/testenv"
)

// TestGatewayDamageSweep lists the data directory of a gateway in each state, and damages each kind
// of file in each way. Hosts, recovery points, the standby disk and a cutover must then get the
// right bytes or an error. Blocks may be lost only if the file held their only copy, and a command
// may be needed only if a message names the file (G8, G9).
//
// TestNodeDamageSweep in raftstore covers the directory of the node. TestDamageSweep in intercept
// adds bad sectors, crashes, and damage to a running group.
//
//weir:no-race
func TestGatewayDamageSweep(t *testing.T) {
	seed, base := testenv.Seed(t), testConfig(t)
	states := slices.Clone(sweepStates)
	if testing.Short() {
		states = states[seed%uint64(len(states)):][:1]
	}

	var counts damagetest.Counts
	var running sync.WaitGroup // a case mostly waits
	for i, state := range states {
		running.Go(func() {
			t.Run(state.name, func(t *testing.T) { sweepGateway(t, base, state, seed+uint64(i), &counts) })
		})
	}

	running.Wait()
	t.Log(&counts)
}

// sweepGateway builds a state once, and restores a copy of it for each case.
func sweepGateway(t *testing.T, c config.Config, state sweepState, seed uint64, counts *damagetest.Counts) {
	root, saved := filepath.Join(t.TempDir(), "site"), filepath.Join(t.TempDir(), "site")
	built := &sweepSite{
		t:    t,
		disk: filepath.Join(root, "standby.img"),
		want: map[string][]byte{},
		rng:  rand.New(rand.NewPCG(seed, 0)),
	}

	c.Data, c.KeepLast, c.LogBudget, c.EpochBytes = filepath.Join(root, "data"), -1, 4<<20, 1<<20

	c.Volumes, c.Disks = []config.Volume{{
		Name:      "v",
		Size:      sweepVolumeBytes,
		BlockSize: 512,
	}}, []config.Disk{{
		Volume: "v",
		Kind:   "raw",
		Place:  built.disk,
	}}

	built.config = c
	built.ok(nil, os.Mkdir(root, 0o700))
	state.build(built)
	stop(t, built.System)
	copyTree(t, root, saved)

	type sweepCase struct {
		victim string
		how    damagetest.Damage
	}

	var cases []sweepCase
	files := built.files()
	if files[activityFile] == nil {
		t.Fatalf("the gateway has not saved %s", activityFile)
	}

	for _, kind := range files.Kinds() {
		if state.name != "idle" && sameInEveryState.MatchString(kind) {
			continue
		}
		for _, how := range damagetest.Changes {
			if victims := files.Victims(kind, how, built.older); len(victims) > 0 {
				cases = append(cases, sweepCase{victims[built.rng.IntN(len(victims))], how})
			}
		}
	}

	if testing.Short() {
		built.rng.Shuffle(len(cases), func(i, j int) { cases[i], cases[j] = cases[j], cases[i] })
		cases = cases[:4]
	}

	for i, c := range cases {
		t.Run(damagetest.KindOf(c.victim)+"/"+string(c.how), func(t *testing.T) {
			s := &sweepSite{
				t:      t,
				config: built.config,
				disk:   built.disk,
				want:   maps.Clone(built.want),
				since:  built.since,
				rng:    rand.New(rand.NewPCG(seed, uint64(i+1))),
			}
			defer func() { counts.Add(s.outcome) }()

			copyTree(t, saved, root)
			files.Apply(t, s.config.Data, c.victim, c.how, built.older, s.rng)
			defer s.close()

			s.startDamaged(c.victim, files[c.victim])
			s.checkStatistics()
			state.check(s)

			switch {
			case s.lost && !slices.ContainsFunc(state.sole, func(part string) bool { return strings.Contains(c.victim, part) }):
				t.Fatal("blocks are lost, although a good copy exists")
			case s.lost:
				s.outcome = damagetest.BlocksLost
			case s.commanded:
				s.outcome = damagetest.ByCommand
			default:
				s.outcome = damagetest.Automatic
			}

			t.Log(t.Name(), s.outcome)
		})
	}
}

// sameInEveryState matches the kinds of files that are damaged only in the idle state, because no
// other state changes them.
var sameInEveryState = regexp.MustCompile(`^(certs:|admin:|access:|idle-logins|lock$)|:(LOCK|spare)$`)

// copyTree replaces the directory to with a copy of from that has the same holes and times.
func copyTree(t *testing.T, from, to string) {
	t.Helper()
	if err := os.RemoveAll(to); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "cp", "-a", from, to).CombinedOutput(); err != nil {
		t.Fatalf("cp: %v: %s", err, out)
	}
}

const sweepVolumeBytes = 256 << 10

// sweepSite is a gateway with its own node and a standby disk, and the content that its exports
// must have.
type sweepSite struct {
	*System
	t      *testing.T
	config config.Config
	disk   string
	rng    *rand.Rand
	want   map[string][]byte // by export; the slices are replaced, never modified
	older  damagetest.Files
	since  string // the newest sealed round

	log             sweepLog
	commanded, lost bool
	outcome         damagetest.Outcome
}

// sweepLog collects the daemon's log, which is printed if the case fails.
type sweepLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *sweepLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *sweepLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (s *sweepSite) ok(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *sweepSite) wrong(format string, args ...any) {
	s.t.Helper()
	s.outcome = damagetest.WrongData
	s.t.Fatalf(format, args...)
}

func (s *sweepSite) start(c config.Config) { s.System = start(s.t, api.RoleAll, c) }

func (s *sweepSite) close() {
	if s.t.Failed() {
		s.t.Logf("the daemon's log:\n%s", &s.log)
	}
	if s.System != nil {
		stop(s.t, s.System)
		s.System = nil
	}
}

// files returns the gateway's files.
func (s *sweepSite) files() damagetest.Files {
	files := damagetest.Read(s.t, s.config.Data, 2<<20)
	maps.DeleteFunc(files, func(path string, _ []byte) bool { return strings.HasPrefix(path, "provider/") })
	return files
}

func (s *sweepSite) keepOlder() { s.older = s.files() }

// open starts the system, and returns the reason why it or one of its groups does not start.
func (s *sweepSite) open() (refusal string) {
	ctx, cancel := context.WithTimeout(s.t.Context(), testenv.WaitLimit)
	defer cancel()

	system, err := Start(ctx, api.RoleAll, s.config, slog.New(slog.NewTextHandler(&s.log, &slog.HandlerOptions{Level: slog.LevelWarn})))
	if err == nil {
		s.System = system
		for _, entry := range s.groups.All() {
			err = errors.Join(err, entry.Current().Err)
		}
	}

	if err == nil {
		return ""
	}

	s.close()
	return fmt.Sprintf("%v; %s", err, api.ProblemOf(err).Action)
}

// startDamaged starts the system. If that is refused, it does what the message says. good is the
// content of the undamaged file.
func (s *sweepSite) startDamaged(victim string, good []byte) {
	refusal := s.open()
	if refusal == "" {
		return
	}

	s.t.Log(refusal)
	s.commanded = true

	path := filepath.Join(s.config.Data, victim)
	switch {
	case victim == activityFile || victim == trafficFile:
		s.t.Fatal("damaged statistics keep the daemon from starting")
	case !strings.Contains(refusal, filepath.Dir(path)):
		s.t.Fatal("the message does not say where the damage is")
	case strings.Contains(refusal, "accept-loss"):
		marker := filepath.Join(filepath.Dir(path), "accept-loss")
		if !strings.HasSuffix(refusal, "\n  touch "+shell.Word(marker)) {
			s.t.Fatal("the command is not on a line of its own")
		}
		s.ok(nil, os.WriteFile(marker, nil, 0o600))
	case strings.Contains(refusal, "backup") && sameInEveryState.MatchString(damagetest.KindOf(victim)):
		s.ok(nil, os.WriteFile(path, good, 0o600))
	default:
		s.t.Fatal("the message names no step that keeps the data")
	}

	if refusal = s.open(); refusal != "" {
		s.t.Fatalf("the advice did not help: %s", refusal)
	}
}

// The files of the statistics.
const (
	activityFile = "admin/activity.json"
	trafficFile  = "admin/traffic.json"
)

// checkStatistics checks that the gateway records its day, whatever is left of the earlier figures.
func (s *sweepSite) checkStatistics() {
	day, err := s.volumes.GatewayTraffic(s.t.Context())
	s.ok(nil, err)
	inOrder := slices.IsSortedFunc(day.Minutes, func(a, b api.TrafficMinute) int { return a.Start.Compare(b.Start) })
	if len(day.Minutes) == 0 || !inOrder {
		s.t.Fatalf("the gateway's day is %+v", day.Minutes)
	}
}

// change gives a range of an export new content in the model, and returns that content.
func (s *sweepSite) change(export string, off int64, n int) []byte {
	content := make([]byte, sweepVolumeBytes)
	copy(content, s.want[export])
	s.want[export] = content
	p := content[off:][:n]
	for i := range p {
		p[i] = byte(s.rng.Uint32())
	}
	return p
}

func (s *sweepSite) write(export string, off int64, n int) {
	s.t.Helper()
	put(s.t, s.System, export, s.change(export, off, n), off)
}

// read compares an export with want over NBD, and returns the number of blocks that cannot be read.
func (s *sweepSite) read(export string, want []byte) (unreadable int) {
	s.t.Helper()
	c, err := client.Dial(s.Addresses().NBD, printedExport(s.System, export))
	if err != nil {
		s.t.Log(err)
		return len(want) / leaf.BlockSize
	}
	defer c.Close()

	got := make([]byte, len(want))
	if c.ReadAt(got, 0) != nil {
		for off := 0; off < len(want); off += leaf.BlockSize {
			if block := got[off:][:leaf.BlockSize]; c.ReadAt(block, int64(off)) != nil {
				copy(block, want[off:])
				unreadable++
			}
		}
	}

	if !bytes.Equal(got, want) {
		s.wrong("%s has wrong data", export)
	}
	return unreadable
}

func (s *sweepSite) checkExtents(volume string) {
	_, v, err := s.groups.Volume(volume)
	s.ok(nil, err)
	extents, err := v.Extents(0, v.Size())
	s.ok(nil, err)
	for _, x := range extents {
		if x.Kind != target.Data && !leaf.IsZero(s.want[volume][x.Off:][:x.Len]) {
			s.wrong("%s has data in the hole %+v", volume, x)
		}
	}
}

// checkDisk compares the standby disk with a volume. With lost, sectors may be marked as lost.
func (s *sweepSite) checkDisk(volume string, lost bool) {
	s.t.Helper()
	_, v, err := s.groups.Volume(volume)
	s.ok(nil, err)
	got, err := os.ReadFile(s.disk)
	s.ok(nil, err)

	for off := 0; lost && off < len(got); off += poison.SectorBytes {
		if sector := got[off:][:poison.SectorBytes]; poison.Check(v.ID(), sector, 0) != nil {
			copy(sector, s.want[volume][off:])
		}
	}

	if !bytes.Equal(got, s.want[volume]) {
		s.wrong("the standby disk has wrong data")
	}
}

var reportsLoss = regexp.MustCompile(`damaged|lost|clone c is not served`)

// reportedLoss records that blocks are lost, and checks that the status says so.
func (s *sweepSite) reportedLoss() {
	s.lost = true
	testenv.Eventually(s.t, "the status reports the loss", func() error {
		if h := s.overview.Health(); h.State == api.HealthOK || !reportsLoss.MatchString(h.Reason) {
			return fmt.Errorf("%+v", h)
		}
		return nil
	})
}
