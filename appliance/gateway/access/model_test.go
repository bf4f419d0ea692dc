package access

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/tests/testenv"
)

// version is one content of the volume. A write makes a child of the present one.
type version struct{ parent *version }

func (v *version) descendsFrom(ancestor *version) bool {
	for v != nil && v != ancestor {
		v = v.parent
	}
	return v != nil
}

// unsyncedFS saves the time of the syncs, which a restart without a loss of power does not need.
type unsyncedFS struct{ vfs.OS }

func (unsyncedFS) SyncDir(string) error { return nil }

func (fs unsyncedFS) Create(name string) (vfs.File, error) {
	f, err := fs.OS.Create(name)
	return unsyncedFile{f}, err
}

type unsyncedFile struct{ vfs.File }

func (unsyncedFile) Datasync() error { return nil }

type modelHost struct {
	client   Client // with the generation that it knows
	sessions []*Session
	cached   *version // nil after a logout
	entitled bool     // nothing has happened that would justify a refusal
	computer string   // if set, it is a program there, and reaches no other gateway
}

type modelGateway struct {
	name, dir string
	witness   string
	table     *Table
	content   *version // nil until it has held the volume
}

// model is two gateways that serve one volume in turn, their cluster, and the hosts.
type model struct {
	*testing.T
	rng    *rand.Rand
	shared bool
	steps  []string

	hosts          []*modelHost
	serving, other *modelGateway
	mirror         modelGateway // an earlier state of the serving gateway: its partner, or a storage snapshot

	outage bool
	point  *version // at the cluster
	list   HostList // at the cluster
}

// Whatever the history, a host with an outdated cache is refused, a host that nothing has affected
// is admitted, and the printed name admits every host.
func TestModelOfReturningHosts(t *testing.T) {
	rng := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	histories := 300
	if testing.Short() {
		histories = 30
	}

	for i := range histories {
		m := newModel(t, rng, i%3 == 0)
		for range 40 {
			m.step()
		}
		testenv.Progress(t, "history %d", i)
	}
}

func newModel(t *testing.T, rng *rand.Rand, shared bool) *model {
	m := &model{T: t, rng: rng, shared: shared}
	m.serving = &modelGateway{name: "home", dir: t.TempDir(), content: new(version)}
	m.other = &modelGateway{name: "standby", dir: t.TempDir()}
	for _, g := range []*modelGateway{m.serving, m.other} {
		g.witness = filepath.Join(t.TempDir(), "witness")
		m.start(g)
		m.admitHosts(g)
	}

	m.hosts = []*modelHost{
		{client: nbdAt("10.0.0.1")},
		{client: nbdAt("10.0.0.2")},
		{client: initiatorAt("10.0.0.3", "iqn.2026-11.test:c", "")},
		{client: stranger(nbdAt("127.0.0.2"))}, // behind a tunnel, which follows the volume
		{client: nbdAt("127.0.0.1"), computer: "home"},
	}
	for _, h := range m.hosts {
		h.entitled = true
	}

	m.replicate()
	m.updateMirror()
	return m
}

func (m *model) admitHosts(g *modelGateway) {
	_, err := g.table.Set(m.Context(), web, "web", Rules{Hosts: []Entry{{Name: api.AllHosts}}, Sharing: m.shared})
	m.must(err)
}

func (m *model) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatalf("%v; sharing %v, after:\n%s", err, m.shared, strings.Join(m.steps, "\n"))
	}
}

func (m *model) step() {
	h := m.hosts[m.rng.IntN(len(m.hosts))]
	steps := []struct {
		name   string
		weight int
		do     func()
	}{
		{"connects", 8, func() { m.connect(h) }},
		{"is attached again", 8, func() { m.attachAgain(h) }},
		{"writes", 2, func() { m.write(h) }},
		{"loses a path", 4, func() { m.endPaths(h, 1, false) }},
		{"logs out", 2, func() { m.endPaths(h, len(h.sessions), true) }},
		{"the link changes", 2, func() { m.outage = !m.outage }},
		{"the partner catches up", 1, m.updateMirror},
		{"restart", 1, m.restart},
		{"revert", 1, m.revert},
		{"force on the secondary, or overwrite from an older directory", 1, m.serveOlderCopy},
		{"the partner serves, and force on the primary", 1, func() { m.forcePrimary(h) }},
		{"start with an empty directory", 1, m.loseDirectory},
		{"failover", 1, func() { m.move(Restored) }},
		{"handover", 1, func() { m.move(Continued) }},
		{"takeover", 1, func() { m.move(Own) }},
	}

	var choices []int
	for i, s := range steps {
		for range s.weight {
			choices = append(choices, i)
		}
	}

	s := steps[choices[m.rng.IntN(len(choices))]]
	m.steps = append(m.steps, fmt.Sprintf("at %s, %s: %s", m.serving.name, h.client, s.name))
	s.do()
	if !m.outage {
		m.replicate()
	}
}

func (m *model) start(g *modelGateway) {
	report := func(text string) { m.Error(text) }
	table, err := Open(durable.On(unsyncedFS{}), g.dir, report)
	m.must(err)
	table.Witness = g.witness
	table.attachments.skip = func() int { return 1000 + m.rng.IntN(1<<40) } // no collision by chance
	m.must(table.KeepAttachments(recordfile.File(filepath.Join(g.dir, "attachments.json")), report))

	g.table = table
	g.table.Gateway = g.name
}

func (m *model) replicate() {
	m.point = m.serving.content
	m.list, _ = m.serving.table.HostList(web, "web")
}

// connect opens all paths of a host under the name that it knows, and lets it write.
func (m *model) connect(h *modelHost) {
	if h.computer != "" && h.computer != m.serving.name {
		return
	}
	for _, other := range m.hosts {
		if len(other.sessions) > 0 && (other == h || !m.shared) {
			return
		}
	}

	paths := map[Protocol]int{NBD: 1, ISCSI: 2}[h.client.Protocol]
	for range paths {
		s, err := sit(m.T, m.serving.table, "web", h.client, false)
		if err != nil && h.entitled {
			m.must(fmt.Errorf("a current host is refused: %w", err))
		}
		if err != nil {
			return
		}
		h.sessions = append(h.sessions, s.Session)
	}

	content := m.serving.content
	isCurrent := h.cached == nil || h.cached == content || (m.shared && content.descendsFrom(h.cached))
	if !isCurrent {
		m.must(fmt.Errorf("the stale host %s is admitted in generation %d", h.client, h.client.Generation))
	}

	h.entitled = true
	m.write(h)
}

// attachAgain follows the printed steps, which discard the cache.
func (m *model) attachAgain(h *modelHost) {
	m.endPaths(h, len(h.sessions), true)
	h.client.Generation = m.serving.table.Generation(web, "web")
	h.cached, h.entitled = nil, true
	m.connect(h)
	h.entitled = len(h.sessions) > 0 // if it must wait for another writer, its old record can still become stale
}

func (m *model) write(h *modelHost) {
	if len(h.sessions) == 0 {
		return
	}
	if !h.sessions[0].ClaimWrite() {
		m.must(fmt.Errorf("%s may not write", h.client))
	}

	m.serving.content = &version{m.serving.content}
	h.cached = m.serving.content
	for _, other := range m.hosts {
		if other != h && !m.shared {
			m.affect(other)
		}
	}
}

// affect records a change of the content that a host has not seen.
func (m *model) affect(h *modelHost) { h.entitled = h.entitled && h.cached == nil }

// endPaths ends up to n sessions. The cache ends only if all of the host's paths log out.
func (m *model) endPaths(h *modelHost, n int, logout bool) {
	n = min(n, len(h.sessions))
	for _, s := range h.sessions[:n] {
		s.Ending(logout, true, true)
		s.Detach()
	}

	if logout && n == map[Protocol]int{NBD: 1, ISCSI: 2}[h.client.Protocol] {
		h.cached = nil
	}
	h.sessions = h.sessions[n:]
}

// restart keeps only what the gateway has stored.
func (m *model) restart() {
	for _, h := range m.hosts {
		h.sessions = nil
	}
	m.start(m.serving)
}

func (m *model) revert() {
	for _, h := range m.hosts {
		m.endPaths(h, len(h.sessions), false)
		m.affect(h)
	}
	m.must(m.serving.table.MarkStale(web))
	m.serving.content = new(version)
}

func (m *model) updateMirror() {
	m.mirror = modelGateway{dir: filepath.Join(m.TempDir(), "mirror"), content: m.serving.content}
	m.must(os.CopyFS(m.mirror.dir, os.DirFS(m.serving.dir)))
	m.must(os.Chmod(filepath.Join(m.mirror.dir, keyFile), 0o600))
}

// closeNames follows a change that the record of hosts may have missed.
func (m *model) closeNames() {
	m.must(m.serving.table.CloseNames(AnyComputer, "web"))
	for _, h := range m.hosts {
		m.endPaths(h, len(h.sessions), false)
		h.entitled = false
	}
	m.updateMirror()
}

func (m *model) serveOlderCopy() {
	m.serving.dir, m.serving.content = m.mirror.dir, m.mirror.content
	m.restart()
	m.closeNames()
}

// forcePrimary lets a host write at the partner, of which the running primary learns nothing.
func (m *model) forcePrimary(h *modelHost) {
	if h.computer == "" {
		h.client.Generation = m.serving.table.Generation(web, "web")
		h.cached = &version{m.serving.content}
	}
	m.closeNames()
}

// loseDirectory leaves only the witness file to a gateway that has never shared the volume.
func (m *model) loseDirectory() {
	if m.other.content != nil {
		return
	}

	m.serving.dir, m.serving.content = m.TempDir(), new(version)
	m.restart()
	m.admitHosts(m.serving)
	for _, h := range m.hosts {
		h.entitled = false
	}
	m.updateMirror()
}

// move gives the volume to the other gateway, which has reached the cluster.
func (m *model) move(history History) {
	next := m.other
	if (history == Continued && m.outage) || (history == Own && next.content == nil) {
		return
	}

	from := Predecessor{Name: m.serving.name, History: history, Complete: history == Continued, Returns: next.content != nil}
	m.serving, m.other = next, m.serving
	m.restart()
	if history != Own {
		next.content = m.point
		m.must(next.table.MarkStale(web))
	}
	m.must(next.table.InheritHosts(map[string]ident.UUID{"web": web}, map[string]HostList{"web": m.list}, from))

	// Only a first handover has no earlier record of the hosts to respect.
	for _, h := range m.hosts {
		h.entitled = h.entitled && history == Continued && !from.Returns
	}

	m.replicate()
	m.updateMirror()
}
