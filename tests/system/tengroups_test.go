package system

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/stamp"
	"github.com/weirstor/weir/tests/testenv"
)

var groupRounds = flag.Int("group-rounds", 4, "rounds of TestTenGroups")

const (
	tenGroups      = 10
	tenVolumes     = 14
	tenVolumeBytes = 512 << 10
)

// Ten groups receive writes. In each round, concurrently, two volumes move, one group is cut over,
// one is reverted, and two get a common point, while the gateway, the provider or neither is
// killed. No acknowledged write is lost, points are prefixes of their volumes' writes, standby
// disks catch up, and no host is affected by an operation on another group (G1 to G3, G20 to G23).
//
//weir:extra
func TestTenGroups(t *testing.T) {
	ctx := testContext(t, 3*time.Minute+time.Duration(*groupRounds)*time.Minute)
	f := &fleet{t: t, ctx: ctx, rng: newRand(t), seen: map[string]uint64{}}
	var flags []string
	for v := range uint32(tenVolumes) {
		f.home[v] = fmt.Sprint("g", v%tenGroups)
		flags = append(flags, "--volume", fmt.Sprintf("%s/%s:%d", f.home[v], volumeName(v), tenVolumeBytes))
	}

	f.site, f.h = startSite(t, ctx, flags...), stamp.NewHistory(f.rng.Uint64())
	for v := range uint32(tenVolumes) {
		share(t, ctx, f.gateway, volumeName(v))
		f.addDisk(v)
	}

	f.rest()
	for f.round = 1; f.round <= *groupRounds && !t.Failed(); f.round++ {
		testenv.Progress(t, "round %d", f.round)
		f.play([]string{"gateway", "nobody", "gateway", "provider"}[f.round%4])
	}

	verified(t, ctx, f.gateway)
}

// fleet is the site of TestTenGroups and its expected state.
type fleet struct {
	*site
	t     *testing.T
	ctx   context.Context
	rng   *rand.Rand
	h     *stamp.History
	round int
	took  time.Duration // duration of the acts in the latest round without a kill

	home  [tenVolumes]string // each volume's group
	disks [tenVolumes]string
	seen  map[string]uint64 // number of each group's newest point when the round began
}

// act is a command of a round. after runs when all processes are back.
type act struct {
	args  []string
	after func(succeeded bool)
	err   error
}

func volumeName(v uint32) string { return fmt.Sprint("v", v) }

func (f *fleet) must(what string, err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatalf("round %d: %s: %v", f.round, what, err)
	}
}

func (f *fleet) weir(args ...string) string {
	f.t.Helper()
	return weir(f.t, f.ctx, f.gateway, args...)
}

func (f *fleet) addDisk(v uint32) {
	f.disks[v] = filepath.Join(f.dir, fmt.Sprintf("v%d-%d.img", v, f.round))
	f.weir("disk", "add", volumeName(v), "raw", f.disks[v], "--node", "p1")
}

func (f *fleet) volumesOf(groups ...string) (list []uint32) {
	for v, g := range f.home {
		if slices.Contains(groups, g) {
			list = append(list, uint32(v))
		}
	}
	return list
}

// read returns the state of volumes, either current or at "@POINT".
func (f *fleet) read(at string, volumes []uint32) stamp.State {
	s := stamp.State{}
	for _, v := range volumes {
		var c *client.Client
		testenv.Eventually(f.t, "attaching "+volumeName(v)+at, func() (err error) {
			c, err = client.Dial(f.gateway.Addresses.NBD, printedExport(f.gateway, volumeName(v)+at))
			return err
		})
		f.must("reading "+volumeName(v)+at, f.h.ReadState(s, v, c, c.Size))
		_ = c.Close()
	}
	return s
}

// host attaches a volume by a random protocol, and returns a function that writes to it.
func (f *fleet) host(v uint32, ops int) func(context.Context) error {
	var dev interface {
		stamp.Device
		Close() error
	}

	if f.rng.IntN(2) == 0 {
		dev = nbdDevice{dialNBD(f.t, f.gateway, volumeName(v))}
	} else {
		s, err := initiator.Dial(f.ctx, f.gateway.Addresses.ISCSI, printedTarget(f.gateway, volumeName(v)), initiator.Options{})
		f.must("attaching", err)
		dev = iscsiDevice{s}
	}

	w := stamp.Workload{
		Seed:     f.rng.Uint64(),
		InFlight: 2,
		Blocks:   tenVolumeBytes / stamp.BlockSize,
		OpsMax:   ops,
		Pause:    25 * time.Millisecond,
	}

	return func(ctx context.Context) error {
		defer func() { _ = dev.Close() }()
		return w.Run(ctx, f.h, []stamp.Device{dev}, []uint32{v})
	}
}

func (f *fleet) play(victim string) {
	var g []string
	for _, n := range f.rng.Perm(tenGroups) {
		g = append(g, fmt.Sprint("g", n))
	}

	// Volumes leave the two fullest groups, so that none becomes empty.
	slices.SortStableFunc(g, func(a, b string) int { return len(f.volumesOf(b)) - len(f.volumesOf(a)) })
	f.rng.Shuffle(tenGroups-2, func(i, j int) { g[2+i], g[2+j] = g[2+j], g[2+i] })

	written := f.volumesOf(g[:9]...)
	acts := []*act{f.move(g[0], g[2]), f.move(g[1], g[3]), f.cutover(g[4]), f.moment(g[5], g[6]), f.revert(g[9])}
	for v, err := range f.storm(written, acts, victim) {
		if err != nil && f.home[v] != g[4] && (victim != "gateway" || !onlyLost(err)) {
			f.must("the host of "+volumeName(uint32(v)), err)
		}
	}

	f.must("the volumes", f.h.CheckVolumes(f.read("", written), stamp.ProcessDeath(), written...))
	for _, a := range acts {
		testenv.Progress(f.t, "round %d, %s killed: %v succeeded: %v", f.round, victim, a.args, a.err == nil)
		if victim == "nobody" {
			f.must("without a kill", a.err)
		}
		a.after(a.err == nil)
	}

	for _, group := range g[:9] {
		f.checkPoints(group)
	}

	f.must("the volumes in the end", f.h.CheckVolumes(f.read("", written), stamp.ProcessDeath(), written...))
	f.rest()
}

// storm runs the hosts and acts, kills victim meanwhile, and returns each host's final error.
func (f *fleet) storm(volumes []uint32, acts []*act, victim string) (ended [tenVolumes]error) {
	var hosts, acting sync.WaitGroup
	writing, stop := context.WithCancel(f.ctx)
	defer stop()

	for _, v := range volumes {
		write := f.host(v, 0)
		hosts.Go(func() { ended[v] = write(writing) })
	}

	began, admin := time.Now(), f.gateway.Addresses.Admin
	through := make(chan struct{}, len(acts))
	for _, a := range acts {
		delay := time.Duration(f.rng.IntN(200)) * time.Millisecond
		acting.Go(func() {
			time.Sleep(delay)
			_, a.err = harness.Run(f.ctx, slices.Concat([]string{weirBinary}, a.args, []string{"--admin", admin})...)
			through <- struct{}{}
		})
	}

	due, cancel := context.WithTimeout(f.ctx, time.Duration(f.rng.Float64()*float64(f.took)))
	defer cancel()

	for range 1 + f.rng.IntN(len(acts)-1) { // a faster round must not be over before the kill
		select {
		case <-through:
		case <-due.Done():
		}
	}

	switch victim {
	case "gateway":
		f.must("kill", f.gateway.Kill())
		acting.Wait()
		f.gateway = again(f.t, f.ctx, f.gateway, f.rng)
	case "provider":
		f.must("kill", f.provider.Kill())
		f.provider = restarted(f.t, f.ctx, f.provider)
	}

	if acting.Wait(); victim == "nobody" {
		f.took = time.Since(began)
	}

	stop()
	hosts.Wait()
	return ended
}

func (f *fleet) move(from, to string) *act {
	there := f.volumesOf(from)
	v := there[f.rng.IntN(len(there))]
	if len(there) == 1 {
		to = from // not an error
	}

	look := func() api.Volume {
		var got api.Volume
		f.must("volume show", json.Unmarshal([]byte(f.weir("volume", "show", volumeName(v), "--json")), &got))
		return got
	}

	was, args := look(), []string{"volume", "move", volumeName(v), "--group", to}
	return &act{
		args: args,
		after: func(succeeded bool) {
			now := look()
			if now.ID != was.ID || now.Group != to && (succeeded || now.Group != from) {
				f.t.Fatalf("after a move from %s to %s: %+v", from, to, now)
			}
			if f.home[v] = to; !succeeded {
				f.t.Logf("the move that was cut off has left %s in %s", now.Name, now.Group)
				f.weir(args...)
			}
		},
	}
}

func (f *fleet) cutover(group string) *act {
	f.weir("migrate", "start", "--group", group)

	args := []string{"migrate", "cutover", "--group", group}
	return &act{
		args: args,
		after: func(bool) {
			var m api.Migration
			f.must("migrate status", json.Unmarshal([]byte(f.weir("migrate", "status", "--group", group, "--json")), &m))
			if m.State != "done" {
				f.weir(args...)
			}

			for _, v := range f.volumesOf(group) {
				sameAsVolume(f.t, f.gateway, volumeName(v)+"@"+api.UnsentPoint, f.disks[v])
			}

			f.weir("group", "takeover", group)
			for _, v := range f.volumesOf(group) {
				f.addDisk(v)
			}
		},
	}
}

func (f *fleet) moment(a, b string) *act {
	name, asked := fmt.Sprint("moment-", f.round), f.h.Now()
	return &act{
		args: []string{"snapshot", "create", "--group", a + "," + b, name},
		after: func(succeeded bool) {
			if volumes := f.volumesOf(a, b); succeeded {
				f.must(name, f.h.CheckVolumes(f.read("@"+name, volumes), stamp.AtLeast(asked), volumes...))
			}
		},
	}
}

func (f *fleet) revert(group string) *act {
	volumes := f.volumesOf(group)
	point := fmt.Sprint("round-", f.round)
	f.weir("snapshot", "create", volumeName(volumes[0])+"@"+point)
	then := f.read("", volumes)

	for _, v := range volumes {
		f.must("writing", f.host(v, 8)(f.ctx))
	}

	later := f.read("", volumes)
	testenv.Until(f.t, "the hosts are disconnected", func() bool {
		sessions, err := f.gateway.Client.Sessions(f.ctx)
		return err == nil && len(sessions) == 0
	})

	for _, v := range volumes {
		f.weir("session", "forget", volumeName(v)) // the initiators do not log out
	}

	return &act{
		args: []string{"restore", group, "--at", point, "--yes"},
		after: func(succeeded bool) {
			if now := f.read("", volumes); !maps.Equal(now, then) && (succeeded || !maps.Equal(now, later)) {
				f.t.Fatalf("group %s is neither reverted to %s nor as it was", group, point)
			}
		},
	}
}

func (f *fleet) points(group string) []api.Snapshot {
	list, err := f.gateway.Client.Snapshots(f.ctx, group)
	f.must("points of "+group, err)
	return list
}

// checkPoints checks some of the points that the round has made.
func (f *fleet) checkPoints(group string) {
	list := slices.DeleteFunc(f.points(group), func(p api.Snapshot) bool { return p.Number <= f.seen[group] })
	for _, i := range f.rng.Perm(len(list))[:min(3, len(list))] {
		volumes := slices.DeleteFunc(f.volumesOf(group), func(v uint32) bool {
			return !slices.ContainsFunc(list[i].Volumes, func(in api.SnapshotVolume) bool { return in.Name == volumeName(v) })
		})
		at := fmt.Sprint("@", list[i].Point.End)
		f.must("point "+group+at, f.h.CheckVolumes(f.read(at, volumes), stamp.AnyPrefix(), volumes...))
	}
}

// rest waits for the standby disks, compares them with the volumes, and begins the next round.
func (f *fleet) rest() {
	for v, group := range f.home {
		name := volumeName(uint32(v))
		f.weir("wait", name)
		sameAsVolume(f.t, f.gateway, name, f.disks[v])
		head := f.points(group)[0]
		if f.seen[group] = head.Number; len(head.Volumes) != len(f.volumesOf(group)) {
			f.t.Errorf("the newest point of %s has %+v, want the volumes %v", group, head.Volumes, f.volumesOf(group))
		}
	}
	f.h.Continue(f.read("", f.volumesOf(f.home[:]...)))
}
