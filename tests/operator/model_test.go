package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// The rules that the package comment describes.
const (
	ruleEnds      = "an operation does not end"
	ruleRecovers  = "a daemon does not recover from a kill"
	ruleRefusal   = "a refused command has changed something"
	ruleVolumes   = "a volume has changed outside the scope of the commands"
	ruleSnapshots = "a snapshot has changed outside the scope of the commands"
	ruleLocks     = "a locked point has lost its lock or its name"
	rulePromise   = "a command has not done what it says"
	ruleOneWriter = "two sites accept the writes of a group"
	ruleStatus    = "the status is ok, but a failover would not yield every volume"
)

// violation is a broken rule. Other errors mean that the test could not observe the daemons.
type violation struct{ rule, detail string }

func (v violation) Error() string { return v.rule + ": " + v.detail }

func violated(rule, format string, args ...any) error {
	return violation{rule, fmt.Sprintf(format, args...)}
}

// result is the outcome of a command.
type result struct {
	err     error
	promise promise // nil if the command promises nothing beyond the general rules
}

// promise checks that a successful command has done what it says.
type promise func(m *model, after *state) error

// partlyDone matches the errors which say that the command has passed its point of no return.
var partlyDone = regexp.MustCompile(`the (revert|restore) is done|is in group \w+, (but|and) |is (already )?fenced`)

// refused reports whether the daemon has rejected the command, as opposed to failing in the middle
// of it.
func (r result) refused() bool {
	if r.err == nil || partlyDone.MatchString(r.err.Error()) {
		return false
	}
	return slices.ContainsFunc([]error{api.ErrInvalid, api.ErrNotFound, api.ErrConflict, api.ErrForbidden, api.ErrUnsupported},
		func(kind error) bool { return errors.Is(r.err, kind) })
}

func (r result) String() string {
	if r.err == nil {
		return "done"
	}
	return fmt.Sprintf("%.200s", r.err.Error())
}

// model knows what the volumes and snapshots must hold.
type model struct {
	w      *world
	now    *state
	stamps atomic.Uint64

	// recoverable is, by group ID and volume ID, what the provider's newest point may hold: the
	// content that was last seen to be committed, and everything that was written since.
	recoverable map[[2]string]choices
	points      map[api.Point]map[string]content // the content of snapshots, by volume name
	failed      map[string]choices               // by volume key: failed writes that may be in the log, and appear when the group is reopened
	cutOver     []*volume                        // by the step that is being checked
	unsettled   []command                        // of the previous step, if their effects may still arrive
}

func newModel(w *world) *model {
	return &model{
		w:           w,
		recoverable: map[[2]string]choices{},
		points:      map[api.Point]map[string]content{},
		failed:      map[string]choices{},
	}
}

func (m *model) recoverableOf(group, volume string) choices {
	if m.recoverable[[2]string{group, volume}] == nil {
		m.recoverable[[2]string{group, volume}] = choices{}
	}
	return m.recoverable[[2]string{group, volume}]
}

// run performs a step, and checks the rules.
func (m *model) run(ctx context.Context, s step) ([]result, error) {
	before, scope := m.now, slices.Concat(s.commands, m.unsettled)
	hosts, results, err := m.perform(ctx, s)
	if err != nil {
		return results, err
	}

	certain := s.kill == "" && !slices.ContainsFunc(results, func(r result) bool { return r.err != nil && !r.refused() })
	after, err := m.settle(ctx, certain)
	if err != nil {
		return results, err
	}
	if err := cmp.Or(m.checkLocks(after, scope), m.checkSnapshots(ctx, after, scope), m.checkVolumes(ctx, after, hosts, scope)); err != nil {
		return results, err
	}

	for i, r := range results {
		others := slices.Delete(slices.Clone(scope), i, i+1)
		if r.err == nil && r.promise != nil && !slices.ContainsFunc(others, command.destroys) {
			if err := r.promise(m, after); err != nil {
				return results, violated(rulePromise, "weir %s: %v", s.commands[i].line, err)
			}
		}
	}

	for _, v := range m.cutOver {
		m.recoverable[[2]string{v.GroupID, v.ID}] = exactly(v.content) // a later restore must have every write
	}

	m.cutOver = nil
	if err := m.probe(ctx, after); err != nil {
		return results, err
	}

	if certain && len(m.unsettled) == 0 && !slices.ContainsFunc(results, func(r result) bool { return r.err == nil }) {
		if was, is := before.facts(), m.now.facts(); !slices.Equal(was, is) {
			return results, violated(ruleRefusal, "\nbefore: %q\nafter: %q", without(was, is), without(is, was))
		}
	}

	if err := m.w.checkLostHosts(ctx, scope); err != nil {
		return results, err
	}

	if m.unsettled = nil; !certain {
		m.unsettled = s.commands
	}
	return results, m.checkStatus(ctx)
}

func without(list, others []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(others, s) })
}

// newHost attaches to a volume that holds v.content.
func (m *model) newHost(ctx context.Context, v *volume) (*host, error) {
	conn, err := m.w.attach(ctx, v)
	h := &host{
		conn:    conn,
		stamps:  &m.stamps,
		blocks:  len(v.content),
		volume:  exactly(v.content),
		written: m.recoverableOf(v.GroupID, v.ID),
		failed:  choices{},
	}

	if !readOnly(m.now.group(v.gateway, v.GroupID)) { // a group that is known to be read-only must not log anything
		if m.failed[v.key()] == nil {
			m.failed[v.key()] = choices{}
		}
		h.failed = m.failed[v.key()]
	}

	return h, err
}

// perform runs the commands and the fault of a step while hosts write. It returns the hosts by the
// keys of their volumes.
func (m *model) perform(ctx context.Context, s step) (hosts map[string]*host, results []result, err error) {
	hosts = map[string]*host{}
	for _, v := range m.now.sortedVolumes() {
		needed := slices.ContainsFunc(s.commands, func(c command) bool { return c.covers(v) && !c.whileAttached })
		if needed || readOnly(m.now.group(v.gateway, v.GroupID)) {
			continue
		}
		if hosts[v.key()], err = m.newHost(ctx, v); err != nil {
			return nil, nil, err
		}
		defer hosts[v.key()].conn.Close()
	}

	if err := m.awaitDetached(ctx, s, hosts); err != nil {
		return nil, nil, err
	}

	if s.nodeFree > 0 {
		if err := m.w.leaveFree(ctx, s.nodeFree); err != nil {
			return nil, nil, err
		}
	}

	writing, stopWriting := context.WithCancel(ctx)
	defer stopWriting()

	var writers sync.WaitGroup
	for _, h := range hosts {
		writers.Go(func() { h.run(writing) })
	}

	results, err = m.runCommands(ctx, s)
	stopWriting()
	if s.nodeFree > 0 { // a write in mode sync may be waiting for space
		err = cmp.Or(err, m.w.leaveFree(ctx, ampleBytes))
	}

	hung := time.AfterFunc(*patience, func() {
		for _, h := range hosts {
			_ = h.conn.Close()
		}
	})
	if writers.Wait(); !hung.Stop() {
		err = violated(ruleEnds, "a write is not answered")
	}
	if err == nil && s.kill != "" {
		err = m.w.restart(ctx, s.kill)
	}
	return hosts, results, err
}

// awaitDetached waits until the gateways have noticed that the volumes which the commands need have
// no host.
func (m *model) awaitDetached(ctx context.Context, s step, hosts map[string]*host) error {
	return eventually(ctx, func() error {
		for _, c := range s.commands {
			if c.at == node || !c.destroys() {
				continue
			}
			sessions, err := m.w.api(c.at).Sessions(ctx)
			if err != nil || slices.ContainsFunc(sessions, func(x api.Session) bool { return hosts[c.at+"/"+x.Volume] == nil }) {
				return fmt.Errorf("%s has the sessions %v: %v", c.at, sessions, err)
			}
		}
		return nil
	})
}

// The times after which commands are interrupted that may wait for an operator: at a full quota,
// and for other reasons.
const (
	quotaLimit = time.Second
	waitLimit  = 4 * time.Second
)

func (m *model) runCommands(ctx context.Context, s step) ([]result, error) {
	limit := *patience
	switch {
	case s.interrupt:
		limit = s.delay
	case s.nodeFree > 0, slices.ContainsFunc(s.commands, func(c command) bool { return c.mayWait }):
		limit = waitLimit
	case slices.ContainsFunc(m.now.status[node].Groups, overQuota):
		limit = quotaLimit
	}

	var sent requests
	defer sent.close()

	ctx, cancel := context.WithTimeout(sent.track(ctx), limit)
	defer cancel()

	results := make([]result, len(s.commands))
	var running sync.WaitGroup
	for i, c := range s.commands {
		running.Go(func() { results[i].promise, results[i].err = c.run(ctx, m.w, m.w.api(c.at)) })
	}

	if s.kill != "" {
		time.Sleep(s.delay)
		_ = m.w.daemons[s.kill].Kill()               // if it has ended by itself, its log says so
		time.AfterFunc(100*time.Millisecond, cancel) // the daemon is started again only after the commands
	}

	if running.Wait(); limit == *patience && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return results, violated(ruleEnds, "the commands ran for %v", limit)
	}

	if ctx.Err() != nil {
		for _, d := range m.w.daemons {
			d.Client.Close() // the next step must not reuse a connection that is being shut down
		}
		sent.interrupt()
	}

	return results, nil
}

// settle returns the state once no operation is running in the background. Unless the outcome of
// the commands is certain, the state must also be the same twice in a row.
func (m *model) settle(ctx context.Context, certain bool) (s *state, err error) {
	var last []string
	err = eventually(ctx, func() (err error) {
		if err := m.w.cancelFailbacks(ctx); err != nil {
			return err
		}
		if s, err = m.w.observe(ctx); err != nil {
			return err
		}

		for _, gw := range gateways {
			for _, g := range s.status[gw].Groups {
				if g.Failback != "" && g.Failback != api.FailbackFailed { // its command was refused or interrupted
					return fmt.Errorf("%s/%s is failing back: %v", gw, g.Name, m.w.api(gw).StopFailback(ctx, g.Name))
				}
				stuck := overQuota(s.group(node, g.ID)) || g.Replication != "on"
				if g.Health.State == api.HealthStarting || g.Migration == "cutover" || g.Deciding != "" && !stuck {
					return fmt.Errorf("%s/%s is busy: %+v", gw, g.Name, g)
				}
			}
		}

		for _, v := range s.volumes {
			if v.MovingTo != "" && !slices.ContainsFunc(s.status[node].Groups, overQuota) {
				return fmt.Errorf("%s is moving to %s", v.key(), v.MovingTo)
			}
		}

		if facts := s.facts(); !certain && (last == nil || !slices.Equal(facts, last)) {
			last = facts
			return errors.New("the state keeps changing")
		}

		return nil
	})
	if err != nil {
		return nil, violated(ruleEnds, "%v", err)
	}
	return s, nil
}

// checkSnapshots checks that the snapshots from before the step are still there. Of those that the
// operator has made, it reads the new ones and one other.
func (m *model) checkSnapshots(ctx context.Context, after *state, scope []command) error {
	for key, was := range m.now.snapshots {
		if now, ok := after.snapshots[key]; ok && now.Point.Digest == was.Point.Digest {
			continue
		}
		if len(was.Volumes) == 0 && after.group(node, key.group).ID == "" { // the node does not list a replaced group that never had a volume
			continue
		}
		if !slices.ContainsFunc(scope, func(c command) bool { return c.dropsSnapshot(m.now, key) }) {
			return violated(ruleSnapshots, "%s of group %s is gone", key.name, key.group)
		}
	}

	reread := true
	for key, point := range after.snapshots { // in random order
		known, gateway := m.points[pointID(point)], after.reader(key.group)
		if known != nil && !reread || gateway == "" || !slices.Contains(snapshotNames, key.name) { // the names of automatic snapshots need not be unique
			continue
		}

		reread = reread && known == nil
		found := map[string]content{}
		for _, v := range point.Volumes {
			var err error
			if found[v.Name], err = m.w.readPoint(ctx, gateway, key.group, point, v); err != nil {
				return violated(ruleSnapshots, "%s@%s cannot be read: %v", v.Name, key.name, err)
			}
		}

		if known != nil && !maps.EqualFunc(known, found, slices.Equal) {
			return violated(ruleSnapshots, "%s holds %v, and held %v", key.name, found, known)
		}

		m.points[pointID(point)] = found
	}

	return nil
}

func pointID(s api.Snapshot) api.Point { return api.Point{Digest: s.Point.Digest} }

// checkVolumes reads every volume, and checks that either its hosts or a command account for its
// content.
func (m *model) checkVolumes(ctx context.Context, after *state, hosts map[string]*host, scope []command) error {
	for key, was := range m.now.volumes {
		if now := after.volumes[key]; now != nil && now.ID == was.ID {
			continue
		}
		if !slices.ContainsFunc(scope, func(c command) bool { return c.covers(was) && c.revertsTo == "" }) {
			return violated(ruleVolumes, "%s is gone", key)
		}
	}

	for _, v := range after.sortedVolumes() {
		var err error
		if v.content, err = m.w.readVolume(ctx, v); err != nil {
			return err
		}

		var expected choices
		was := m.now.volumes[v.key()]
		if h := hosts[v.key()]; was != nil && was.ID == v.ID {
			if expected = exactly(was.content); h != nil {
				expected = h.volume
			}
			for block, stamps := range m.failed[v.key()] {
				for _, s := range stamps {
					expected.addBlock(block, s)
				}
			}
			m.inherit(was, v)
		}

		if !readOnly(after.group(v.gateway, v.GroupID)) {
			delete(m.failed, v.key())
		}

		if expected != nil && v.Size >= was.Size && expected.allows(v.content) {
			if slices.ContainsFunc(scope, func(c command) bool { return c.decides && c.at == v.gateway && c.replaces == "" }) {
				m.recoverableOf(v.GroupID, v.ID).add(v.content) // a takeover or overwrite may send it
			}
			continue
		}

		if !slices.ContainsFunc(scope, func(c command) bool { return m.explains(c, v, after) }) && !m.explainsReturn(scope, v, after) {
			return violated(ruleVolumes, "%s holds %v, want %v", v.key(), v.content, expected)
		}

		m.recoverableOf(v.GroupID, v.ID).add(v.content)
	}

	return nil
}

// inherit records what the provider may hold of a volume that has grown, or has moved to another
// group.
func (m *model) inherit(was, now *volume) {
	to := m.recoverableOf(now.GroupID, now.ID)
	for block := len(was.content); block < len(now.content); block++ {
		to.addBlock(block, 0)
	}
	for block, stamps := range m.recoverableOf(was.GroupID, was.ID) {
		for _, s := range stamps {
			to.addBlock(block, s)
		}
	}
}

// explains reports whether a command may have given a volume its content.
func (m *model) explains(c command, v *volume, after *state) bool {
	switch {
	case c.at != v.gateway:
		return false
	case c.creates == v.Name:
		return v.content.grownFrom(c.initial)
	case c.replaces == v.Group:
		return m.recoverableOf(v.GroupID, v.ID).allows(v.content) || c.disks[v.Name] != "" && m.w.holds(c.disks[v.Name], v.content)
	case c.revertsTo == "" || c.volume != "" && c.volume != v.Name:
		return false
	}

	for _, s := range []*state{m.now, after} {
		for key, point := range s.snapshots {
			if old := m.points[pointID(point)][v.Name]; key.name == c.revertsTo && old != nil && v.content.grownFrom(old) {
				return true
			}
		}
	}

	return false
}

// explainsReturn reports whether one command may have created or reverted a volume at the other
// gateway, and another brought the result here.
func (m *model) explainsReturn(scope []command, v *volume, after *state) bool {
	if !slices.ContainsFunc(scope, func(c command) bool { return c.at == v.gateway && c.replaces == v.Group }) {
		return false
	}
	return slices.ContainsFunc(scope, func(c command) bool {
		there := *v
		there.gateway = c.at
		return (c.creates != "" || c.revertsTo != "") && m.explains(c, &there, after)
	})
}

// probe writes to every volume, waits until that is committed, and checks that at most one site
// accepts each group's writes. A gateway that has lost a group notices that when it commits. probe
// then replaces the model's state.
func (m *model) probe(ctx context.Context, s *state) error {
	var refusing []*volume
	err := eventually(ctx, func() error {
		refusing = nil
		writers := map[string]string{}
		for _, f := range s.failovers {
			if failedOver(f) {
				writers[f.ID] = "the standby site"
			}
		}

		var second error
		for _, v := range s.sortedVolumes() {
			accepted, err := m.probeVolume(ctx, s, v)
			if err != nil {
				return err
			}
			if other := writers[v.GroupID]; accepted && other != "" && other != v.gateway {
				second = violated(ruleOneWriter, "%s and %s, for volume %s", other, v.gateway, v.Name)
			} else if accepted {
				writers[v.GroupID] = v.gateway
			} else {
				refusing = append(refusing, v)
			}
		}

		return second
	})
	if err != nil {
		return err
	}

	return eventually(ctx, func() (err error) {
		if m.now, err = m.w.observe(ctx); err != nil {
			return err
		}
		m.now.volumes = s.volumes
		for _, v := range refusing {
			if g := m.now.group(v.gateway, v.GroupID); !readOnly(g) {
				return violated(ruleVolumes, "%s refuses writes, and its group offers no decision: %+v", v.key(), g)
			}
		}
		return nil
	})
}

// probeVolume reports whether a volume accepts a write and its gateway remains writable. If the
// write is committed, it checks the standby disks.
func (m *model) probeVolume(ctx context.Context, s *state, v *volume) (accepted bool, err error) {
	h, err := m.newHost(ctx, v)
	if err != nil {
		return false, err
	}
	defer h.conn.Close()

	write := func() bool {
		acknowledged := h.write()
		for block, stamps := range h.volume {
			v.content[block] = stamps[0] // a write that is refused comes second
		}
		return acknowledged
	}

	if !write() {
		return false, nil
	}
	if slices.ContainsFunc(s.status[node].Groups, overQuota) && (overQuota(s.group(node, v.GroupID)) || v.MovingTo != "") {
		return true, nil
	}

	waited, err := m.w.api(v.gateway).Wait(ctx, v.Name, *patience, func(api.Progress) {})
	switch {
	case errors.Is(err, api.ErrTimeout):
		return false, violated(ruleEnds, "weir wait %s: %v", v.key(), err)
	case err != nil: // the group has become read-only or was purged, or a disk is in conflict
		return write(), nil
	}

	m.recoverable[[2]string{v.GroupID, v.ID}] = exactly(v.content)
	for _, d := range waited.Disks {
		if got, err := readImage(d.Place); !slices.Equal(got, v.content) {
			return false, violated(rulePromise, "after weir wait %s, disk %s holds %v, want %v: %v", v.key(), d.Place, got, v.content, err)
		}
	}

	return true, nil
}

// checkStatus checks that neither site is ok unless the provider has a disk for each volume of a
// gateway that uses standby disks. probeVolume has compared the disks' content. The status may lag
// behind by a poll.
func (m *model) checkStatus(ctx context.Context) error {
	s := m.now
	return eventually(ctx, func() error {
		err := s.unrecoverable()
		if err != nil {
			if again, err := m.w.observe(ctx); err == nil {
				s = again
			}
		}
		return err
	})
}

func (s *state) unrecoverable() error {
	for _, v := range s.sortedVolumes() {
		st := s.status[v.gateway]
		i := slices.IndexFunc(s.failovers, func(f api.Failover) bool { return f.ID == v.GroupID })

		// The node cannot know of a volume whose creation is held up by a quota, until the group's
		// lag exceeds its RPO.
		gatewayOK, nodeOK := st.Health.State == api.HealthOK, i >= 0 && s.status[node].Health.State == api.HealthOK && !overQuota(s.group(node, v.GroupID))
		switch {
		case readOnly(s.group(v.gateway, v.GroupID)) || !gatewayOK && !nodeOK:
			continue
		case i < 0:
			return violated(ruleStatus, "the provider has no point of %s", v.key())
		}

		onDisk := slices.ContainsFunc(s.failovers[i].Disks, func(d api.Disk) bool { return d.VolumeID == v.ID })
		usesDisks := slices.ContainsFunc(st.Disks, func(d api.Disk) bool { return !readOnly(s.group(v.gateway, d.GroupID)) })
		if s.failovers[i].Served != nil { // its standby disks are its volumes until the failback
			usesDisks = false
		}
		if !onDisk && (usesDisks || !slices.Contains(s.failovers[i].Lacking, v.Name)) {
			return violated(ruleStatus, "%s has no usable standby disk; the gateway is ok: %v, the node: %v; %+v", v.key(), gatewayOK, nodeOK, s.failovers[i])
		}
	}

	return nil
}
