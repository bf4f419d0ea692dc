package operator

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// There are few names, so that they collide and are reused.
var (
	volumeNames   = []string{"web", "db", "mail"}
	groupNames    = []string{"main", "shop", "lab"}
	snapshotNames = []string{"noon", "night", "monday"}
)

// chooser chooses steps. It prefers commands that suit the present state, so that sequences get
// far.
type chooser struct {
	rng   *rand.Rand
	files int // number of file names that it has used
}

func pick[T any](c *chooser, list []T) T { return list[c.rng.IntN(len(list))] }

// prefer picks from suitable most of the time, and otherwise from all.
func prefer[T any](c *chooser, suitable, all []T) T {
	if len(suitable) > 0 && (len(all) == 0 || c.percent(85)) {
		return pick(c, suitable)
	}
	return pick(c, all)
}

func (c *chooser) percent(n int) bool { return c.rng.IntN(100) < n }

func (c *chooser) newFile() string {
	c.files++
	return fmt.Sprintf("disk%d.img", c.files)
}

// opening is the start of every sequence.
var opening = []command{
	createGroup("gw1", "shop"), createVolume("gw1", "main", "web"), createVolume("gw1", "shop", "db"),
	addDisk("gw1", "web", "web.img", "refuse"), addDisk("gw1", "db", "db.img", "refuse"), createSnapshot("gw1", "main", "noon"),
}

// step chooses step number i of a sequence.
func (c *chooser) step(s *state, i int) step {
	if i < len(opening) {
		return step{commands: opening[i : i+1]}
	}

	at := c.target(s)
	out := step{commands: []command{c.command(s, at)}}
	if c.percent(25) {
		if c.percent(40) {
			at = c.target(s)
		}
		out.commands = append(out.commands, c.command(s, at))
	}

	if first := out.commands[0]; first.restores != "" && c.percent(15) {
		out.commands = []command{first, cancelRestore(first.at, first.restores)}
	}

	out.delay = time.Duration(c.rng.IntN(1<<c.rng.IntN(7))) * time.Millisecond

	switch n := c.rng.IntN(100); {
	case n < 1:
		out.kill = node
	case n < 5:
		out.kill = at.gateway
	case n < 10:
		out.interrupt, out.delay = true, out.delay+time.Millisecond
	case n < 18:
		out.nodeFree = pick(c, []int64{4 << 10, 64 << 10, 1 << 20})
	}

	return out
}

// target is a group at a gateway. The group need not exist.
type target struct {
	gateway string
	api.Group
}

func (c *chooser) target(s *state) target {
	var used, all []target
	for _, gw := range gateways {
		for _, name := range groupNames {
			at := s.target(gw, name)
			all = append(all, at)
			if len(at.Volumes) > 0 {
				used = append(used, at)
			}
		}
	}
	return prefer(c, used, all)
}

// alternative is a command with the weight of its choice. Choosing among built commands keeps the
// weights beside their conditions.
type alternative struct {
	weight int
	command
}

// when returns often if the condition holds, and otherwise rarely.
func when(condition bool, often, rarely int) int {
	if condition {
		return often
	}
	return rarely
}

func (c *chooser) command(s *state, at target) command {
	all := slices.Concat(c.volumeCommands(s, at), c.groupCommands(s, at), c.policyCommands(s, at), c.siteCommands(s, at))
	total := 0
	for _, a := range all {
		total += a.weight
	}

	n := c.rng.IntN(total)
	for ; n >= all[0].weight; all = all[1:] {
		n -= all[0].weight
	}

	chosen := all[0].command
	chosen.whileAttached = chosen.revertsTo == "" && c.percent(15) // a revert would wait for seconds before it refuses
	return chosen
}

func (c *chooser) snapshotOf(s *state, at target) string {
	var have []string
	for _, name := range snapshotNames {
		if _, ok := s.snapshots[snapshotKey{at.ID, name}]; ok {
			have = append(have, name)
		}
	}
	return prefer(c, have, snapshotNames)
}

func (c *chooser) volumeCommands(s *state, at target) []alternative {
	gw, group, volume := at.gateway, at.Name, prefer(c, at.Volumes, volumeNames)
	free := slices.DeleteFunc(slices.Clone(volumeNames), func(name string) bool { return s.volumes[gw+"/"+name] != nil })
	name, file, attached, hasDisk := prefer(c, free, volumeNames), c.newFile(), []string{"web.img"}, false
	for _, d := range s.disks {
		if d.GroupID == at.ID {
			attached, hasDisk = append(attached, filepath.Base(d.Place)), hasDisk || d.Volume == volume
		}
	}

	if c.percent(5) {
		file = pick(c, []string{"web.img", "db.img"}) // it may be in use, or have another volume's content
	}

	back := api.RevertRequest{
		Volume:        pick(c, []string{"", volume, volume, name}),
		Point:         c.snapshotOf(s, at),
		Yes:           c.percent(30),
		DiscardUnsent: c.percent(40),
	}

	writable := when(readOnly(at.Group), 1, 4)
	point, known := s.snapshots[snapshotKey{at.ID, back.Point}]
	if len(point.Volumes) > 0 && back.Volume != "" && c.percent(80) {
		back.Volume = pick(c, point.Volumes).Name
	}

	return []alternative{
		{writable * when(len(at.Volumes) == 0, 6, 2), createVolume(gw, group, name)},
		{writable, createProtectedVolume(gw, group, name)},
		{writable, importVolume(gw, group, name, c.newFile(), c.percent(50))},
		{writable, resizeVolume(gw, volume, int64(volumeBlocks+c.rng.IntN(8)-1)*blockBytes)},
		{writable * 2, deleteVolume(gw, volume, c.percent(50))},
		{writable * 3, moveVolume(gw, volume, prefer(c, groupNames[:2], groupNames))},
		{writable * when(known, 6, 1), revert(gw, group, back)},
		{writable * when(known, 3, 0), revertByTime(gw, group, back)},
		{1, setWrites(gw, volume, pick(c, []string{api.WritesCached, api.WritesStable, "never"}))},
		{1, setAccess(gw, volume)},
		{1, forgetHosts(gw, volume)},
		{writable * 4, loseHost(gw, volume)},
		{1, addSeed(node, c.newFile())},
		{writable * when(hasDisk, 1, 6), addDisk(gw, volume, file, pick(c, []string{"refuse", "resync"}))},
		{4, detachDisk(pick(c, []string{gw, node}), pick(c, attached))},
	}
}

// clusterName returns the name by which the provider knows a group.
func (s *state) clusterName(at target) string {
	if g := s.group(node, at.ID); g.Gateway != nil {
		return g.Gateway.Name + "/" + g.Name
	}
	return at.gateway + "/" + at.Name
}

func (c *chooser) groupCommands(s *state, at target) []alternative {
	gw, group, full := at.gateway, at.Name, s.clusterName(at)
	writable := when(readOnly(at.Group), 1, 4)
	quota := alternative{2, setQuota(full, 1)}
	if i := slices.IndexFunc(s.status[node].Groups, overQuota); i >= 0 {
		quota = alternative{50, setQuota(s.clusterName(target{gw, s.status[node].Groups[i]}), 0)}
	}

	return []alternative{
		{writable * 3, createSnapshot(gw, group, pick(c, snapshotNames))},
		{2, createMoment(gw, pick(c, snapshotNames), groupNames[:2])},
		{5, deleteSnapshot(gw, group, c.snapshotOf(s, at))},
		{2, renameSnapshot(gw, group, c.snapshotOf(s, at), pick(c, snapshotNames))},
		{1, setRetention(gw, group, uint32(1+c.rng.IntN(3)))}, // the minimum retention refuses a shorter rule
		{1, setRetention(node, full, uint32(1+c.rng.IntN(3)))},
		{2, serveClone(full, c.snapshotOf(s, at), "drill")},
		{when(len(s.clones) > 0, 8, 1), deleteClone()},
		{when(at.ID == "", 30, 2), createGroup(gw, pick(c, []string{group, pick(c, groupNames)}))},
		{3, deleteGroup(gw, group)},
		{when(s.isServedAt(at), 20, 1), emptyGroup(at)},
		{2, purgeGroup(full)},
		quota,
		{1, setMode(gw, group, pick(c, []string{api.ModeSync, api.ModeAsync}))},
		{1, setStandby(gw, group, pick(c, []string{api.StandbyAuto, api.StandbyRequired, "always"}))},
		{1, setWeight(gw, group, c.rng.IntN(1200))},
	}
}

func (c *chooser) siteCommands(s *state, at target) []alternative {
	gw, group, full := at.gateway, at.Name, s.clusterName(at)
	other := gateways[1-slices.Index(gateways, gw)]
	var plan api.Failover
	if i := slices.IndexFunc(s.failovers, func(f api.Failover) bool { return f.ID == at.ID }); i >= 0 {
		plan = s.failovers[i]
	}

	missing, places := map[string]string{}, map[string]string{}
	for _, name := range plan.Lacking {
		if c.percent(90) {
			missing[name] = c.newFile()
		}
	}

	start := pick(c, []api.MigrationStart{{}, {}, {Handover: true}, {Instant: true, Places: places}})
	for _, name := range at.Volumes {
		places[name] = c.newFile()
	}

	there := s.group(other, at.ID)
	idle := failedOver(plan) || at.Moved && (there.ID == "" || readOnly(there)) // no gateway has the group
	lost, migrating := readOnly(at.Group), migrating(at.Group)
	restore := api.GroupAct{Act: api.ActRestore, From: full, Disks: c.disksOf(plan)}
	return []alternative{
		{when(migrating || lost, 1, 10), startMigration(gw, group, start)},
		{when(migrating, 40, 1), cutover(gw, group)},
		{when(migrating, 5, 1), abortMigration(gw, group)},
		{1, closeMigration(gw, group)},
		{when(lost, 2, 6), failover(full, c.percent(90), missing)},
		{1, failoverGateway(gw)},
		{when(idle, 12, 3), serve(s, at, other)},
		{when(lost, 8, 4), grantGroup(full, other)},
		{when(idle, 30, 4), decide(other, prefer(c, []string{group}, groupNames), restore)},
		{when(idle, 6, 1), decide(gw, group, api.GroupAct{Act: api.ActRestore, Disks: c.disksOf(plan)})},
		{when(lost, 8, 1), decide(gw, group, api.GroupAct{Act: api.ActRestore})},
		{when(lost, 8, 1), decide(gw, group, api.GroupAct{Act: api.ActTakeover})},
		{when(lost, 6, 1), decide(gw, group, api.GroupAct{Act: api.ActOverwrite})},
		{when(lost && !idle, 20, 1), directFailback(gw, group, pick(c, []string{other, other, other, ""}))},
		{when(lost && !idle, 20, 0), failBackTo(s, at, pick(c, failbackNames(s, at)), c.percent(30))},
		{when(lost, 6, 1), failBackFromLost(at)},
	}
}

// disksOf returns the disks for a restore: none, or those of a failover, sometimes with a mistake.
func (c *chooser) disksOf(plan api.Failover) map[string]string {
	if len(plan.Disks) == 0 || c.percent(40) {
		return nil
	}
	disks := map[string]string{}
	for _, d := range plan.Disks {
		disks[d.Volume] = filepath.Base(d.Place)
	}
	if c.percent(30) {
		disks[pick(c, volumeNames)] = prefer(c, []string{filepath.Base(pick(c, plan.Disks).Place)}, []string{"web.img", "db.img"})
	}
	return disks
}
