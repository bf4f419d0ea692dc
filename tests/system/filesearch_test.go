package system

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// filesModel changes files on a mounted volume, and records their content at the end of each second.
type filesModel struct {
	t   *testing.T
	ctx context.Context
	d   *harness.Daemon
	rng *rand.Rand
	dir string

	files   map[string]string // content by path, without the first slash
	lost    map[string]bool   // the file was emptied or deleted
	seconds []filesSecond
}

type filesSecond struct {
	start    time.Time
	files    map[string]string
	snapshot time.Time // zero if the second has none
}

func (m *filesModel) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *filesModel) write(name string, size int) {
	m.files[name] = strings.Repeat(fmt.Sprintf("%016x", m.rng.Uint64()), size/16)
	m.must(os.WriteFile(filepath.Join(m.dir, name), []byte(m.files[name]), 0o644))
}

func (m *filesModel) remove(name string) {
	delete(m.files, name)
	m.lost[name] = true
	m.must(os.RemoveAll(filepath.Join(m.dir, name)))
}

// overwrite changes a file in place, and keeps its size and modification time.
func (m *filesModel) overwrite(name string) {
	file := filepath.Join(m.dir, name)
	info, err := os.Stat(file)
	m.must(err)

	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	m.must(err)
	m.files[name] = fmt.Sprintf("%016x", m.rng.Uint64()) + m.files[name][16:]
	_, err = f.WriteString(m.files[name][:16])
	m.must(errors.Join(err, f.Close()))
	m.must(os.Chtimes(file, time.Time{}, info.ModTime()))
}

// change does something to a file. One that has lost its content gets none again before the last
// second, because the search does not see a change that was undone.
func (m *filesModel) change(name string, isLast bool) {
	switch choice := m.rng.IntN(10); {
	case m.lost[name] && isLast && choice < 5:
		m.write(name, 64)
	case m.lost[name] && choice < 2, choice == 0:
		m.remove(name)
	case m.lost[name]:
	case choice == 1:
		m.write(name, 0)
		m.lost[name] = true
	case choice == 2:
		m.write(name, 16+m.rng.IntN(20_000))
	case choice == 3:
		m.overwrite(name)
	}
}

func (m *filesModel) endSecond(withSnapshot bool) {
	run(m.t, m.ctx, "sync", "-f", m.dir)
	weir(m.t, m.ctx, m.d, "wait", "v")

	second := filesSecond{files: maps.Clone(m.files)}
	if withSnapshot {
		p, err := client.Do(m.ctx, m.d.Client, calls.CreateSnapshot,
			calls.ToGroup[api.SnapshotCreate]{Group: "main", Body: api.SnapshotCreate{Name: fmt.Sprint("s", len(m.seconds))}})
		m.must(err)
		second.snapshot = p.Time
	}

	time.Sleep(100 * time.Millisecond) // more than the error of a point's time
	second.start = finishSecond()
	time.Sleep(100 * time.Millisecond)
	m.seconds = append(m.seconds, second)
}

// lastSecond returns the index of the last second in which a file had content other than its present
// one, or -1.
func (m *filesModel) lastSecond(name string) int {
	for i, s := range slices.Backward(m.seconds) {
		if s.files[name] != "" && s.files[name] != m.files[name] {
			return i
		}
	}
	return -1
}

func (m *filesModel) points() (numbers []uint64) {
	points, err := m.d.Client.Snapshots(m.ctx, "main")
	m.must(err)
	for _, p := range points {
		numbers = append(numbers, p.Number)
	}
	return numbers
}

// wantPoints waits until the group has exactly the earlier points and the found ones.
func (m *filesModel) wantPoints(earlier []uint64, result api.FileSearch) {
	m.t.Helper()
	for _, found := range []*api.FoundVersion{result.Found, result.Latest} {
		if found != nil {
			earlier = append(slices.Clone(earlier), found.Snapshot.Number)
		}
	}

	want := slices.Compact(slices.Sorted(slices.Values(earlier)))
	testenv.Eventually(m.t, "only the found point is left", func() error {
		if got := slices.Sorted(slices.Values(m.points())); !slices.Equal(got, want) {
			return fmt.Errorf("the points are %v, want %v", got, want)
		}
		return nil
	})
}

func (m *filesModel) find(name string) (result api.FileSearch) {
	m.must(json.Unmarshal([]byte(weir(m.t, m.ctx, m.d, "snapshot", "find", "v", name, "--json")), &result))
	return result
}

// paste runs a printed command in a shell, and returns the directory in which it ran, and the last line of
// its output.
func (m *filesModel) paste(command string) (dir, lastLine string) {
	c := exec.CommandContext(m.ctx, "bash", "-c", `weir() { "$0" "$@" --data "$DATA"; }; `+command, weirBinary)
	c.Dir = m.t.TempDir()
	c.Env = append(os.Environ(), "DATA="+m.d.Data, "TZ=Asia/Tokyo")
	out, err := c.CombinedOutput()
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", command, err, out)
	}

	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	return c.Dir, lines[len(lines)-1]
}

// get runs a printed command, and returns the content of a file that it has written.
func (m *filesModel) get(command, file string) string {
	dir, _ := m.paste(command)
	content, err := os.ReadFile(filepath.Join(dir, file))
	m.must(err)
	return string(content)
}

// getOffered runs a search, and then the last line of its text.
func (m *filesModel) getOffered(search, file string) string {
	_, command := m.paste(search)
	return m.get(command, file)
}

// check compares the version before a file's last change with the model.
func (m *filesModel) check(name string) {
	earlier := m.points()
	result := m.find(name)
	m.wantPoints(earlier, result)
	m.checkVersions(name, result.Versions)

	last := m.lastSecond(name)
	if (last < 0) != (result.Found == nil) {
		m.t.Fatalf("%s: found %+v, want second %d", name, result.Found, last)
	}
	if last < 0 {
		return
	}

	found, second, next := cmp.Or(result.Latest, result.Found), m.seconds[last], m.seconds[last+1]
	if found.Time.Before(second.start) || !found.Time.Before(found.By) || found.By.After(next.start.Add(time.Second)) {
		m.t.Errorf("%s: found %v to %v, but it changed after the second %v and by %v", name, found.Time, found.By, second.start, next.start)
	}
	if _, exists := next.files[name]; exists == (found.Change == api.VersionDeleted) && next.files[name] == "" {
		m.t.Errorf("%s was %s, but it exists: %v", name, found.Change, exists)
	}

	if m.get(found.Command, filepath.Base(name)) != second.files[name] {
		m.t.Errorf("%s: %s gives other content than that of second %d", name, found.Command, last)
	}
}

// checkVersions compares the list of versions with the content at each snapshot.
func (m *filesModel) checkVersions(name string, versions []api.FileVersion) {
	for i, s := range m.seconds {
		if s.snapshot.IsZero() {
			continue
		}

		at := slices.IndexFunc(versions, func(v api.FileVersion) bool { return !v.From.After(s.snapshot) && !v.Until.Before(s.snapshot) })
		if at < 0 {
			m.t.Fatalf("%s: no version has the snapshot of second %d: %+v", name, i, versions)
		}

		content, exists := s.files[name]
		file := versions[at].File
		if exists != (file != nil) || (exists && file.Size != int64(len(content))) {
			m.t.Errorf("%s: the snapshot of second %d has the version %+v, want %d bytes", name, i, file, len(content))
		}
	}
}

// cancelSearch ends a search as soon as it reports an assembled point.
func (m *filesModel) cancelSearch(name string) {
	earlier := m.points()
	ctx, cancel := context.WithCancel(m.ctx)
	defer cancel()

	_, err := client.Follow(ctx, m.d.Client, calls.FindFile, calls.FindFileIn{Group: "main", Path: name}, func(p api.Progress) {
		if p.What == "searching the journal" && p.Done > 0 {
			cancel()
		}
	})
	m.t.Logf("the canceled search has returned: %v", err)

	// The daemon may have finished before it noticed the cancellation.
	m.wantPoints(earlier, m.find(name))
}

// checkTimesAsPoints gives a second of the journal to calls and commands that take a point.
func (m *filesModel) checkTimesAsPoints() {
	second := m.seconds[3]
	at := second.start.Format(time.DateTime + " -0700")

	list, err := m.d.Client.PointFiles(m.ctx, "main", at, "v", "docs", 100)
	m.must(err)
	sizes := map[string]int{}
	for _, f := range list.Items {
		sizes[f.Path] = int(f.Size)
	}
	for name, content := range second.files {
		if size, listed := sizes["/"+name]; strings.HasPrefix(name, "docs/") && (!listed || size != len(content)) {
			m.t.Errorf("the list of %s has %v, want %s with %d bytes", at, sizes, name, len(content))
		}
	}

	diff, err := m.d.Client.Diff(m.ctx, "v", "s0", at, 100, nil)
	m.must(err)
	if diff.To.ExactLabel() != list.Point {
		m.t.Errorf("the comparison has used point %v, and the list %s", diff.To, list.Point)
	}

	export := fmt.Sprint("v@", diff.To.End)
	wants(m.t, weir(m.t, m.ctx, m.d, "volume", "attach", "v@"+second.start.Format(time.DateTime)), export)

	clone, err := client.Do(m.ctx, m.d.Client, calls.CreateClone, calls.With[api.CloneCreate]{Body: api.CloneCreate{Group: "main", Point: at}})
	m.must(err)
	if clone.Point.End != diff.To.End {
		m.t.Errorf("the clone has point %d, want %d", clone.Point.End, diff.To.End)
	}

	// A snapshot whose name is a time keeps its meaning.
	name := second.start.UTC().Format(time.RFC3339)
	weir(m.t, m.ctx, m.d, "snapshot", "create", "v@"+name)
	list, err = m.d.Client.PointFiles(m.ctx, "main", name, "v", "", 100)
	if err != nil || list.Point != name {
		m.t.Errorf("the name %s has selected the point %s: %v", name, list.Point, err)
	}
}

// The search finds the last version of randomly changed files, its printed command gets that
// version, and it leaves only the found point (guarantee G44).
//
//weir:extra
func TestFileSearch(t *testing.T) {
	for _, system := range []string{"ext4", "xfs"} {
		t.Run(system, func(t *testing.T) { testFileSearch(t, system) })
	}
}

// newFilesModel mounts a new file system on a volume whose history is mostly in the journal. env is added
// to the daemon's environment.
func newFilesModel(t *testing.T, system string, env ...string) (m *filesModel, unmount func() error) {
	testenv.Need(t, "nbdfuse", "mkfs."+system)
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, 5*time.Minute)
	spec := upSpec(t, "--volume", "v:320M")
	spec.Env = env
	d := start(t, ctx, spec)
	mount := attachExport(t, ctx, nbdURI(d, "v"))
	run(t, ctx, "mkfs."+system, "-q", mount.Device())
	run(t, ctx, "mount", "-t", system, mount.Device(), mount.Dir)
	weir(t, ctx, d, "snapshot", "retention", "v", "--keep-last", "1", "--keep-journal", "1h",
		"--keep-minutely", "0", "--keep-hourly", "0", "--keep-daily", "0", "--yes")

	m = &filesModel{t: t, ctx: ctx, d: d, rng: testenv.Rand(t), dir: mount.Dir, files: map[string]string{}, lost: map[string]bool{}}
	return m, mount.Close
}

func testFileSearch(t *testing.T, system string) {
	m, unmount := newFilesModel(t, system)
	ctx, d := m.ctx, m.d

	changing := []string{"a", "b", "docs/it's $HOME", "docs/-c", "docs/d", "docs/e"}
	m.must(os.Mkdir(filepath.Join(m.dir, "docs"), 0o755))
	m.must(os.Mkdir(filepath.Join(m.dir, "tree"), 0o755))
	for _, name := range append([]string{"constant", "tree/leaf"}, changing...) {
		m.write(name, 4096)
	}
	m.write("large", 2<<20)
	m.endSecond(true)

	const seconds = 9
	treeEnd, largeEnd := 1+m.rng.IntN(seconds), 1+m.rng.IntN(seconds)
	for i := 1; i <= seconds; i++ {
		for _, name := range changing {
			m.change(name, i == seconds)
		}
		if i == largeEnd {
			m.write("large", 3<<20)
		}
		if i == treeEnd {
			m.remove("tree/leaf")
			m.remove("tree")
		}
		m.endSecond(i == seconds-2)
	}

	m.must(unmount())
	weir(t, ctx, d, "wait", "v")
	awaitRetention(t, ctx, d, "v")

	m.cancelSearch("tree/leaf")
	for _, name := range append([]string{"constant", "large", "tree/leaf"}, changing...) {
		m.check(name)
	}

	if m.getOffered("weir snapshot find v /tree", "tree/leaf") != m.seconds[0].files["tree/leaf"] {
		t.Error("the directory has come back with another file")
	}

	m.checkTimesAsPoints()
	wants(t, declined(t, ctx, d, 4, "snapshot", "find", "v", "/never"), "is in none of the", "in no second of the journal")
	declined(t, ctx, d, 2, "snapshot", "find", "v@s0", "/a")
}

// The search offers the version before a loss of several steps, also if no stored point has it, and after
// the volume has moved to another group (guarantee G44).
//
//weir:extra
func TestFileSearchFindsTheLastGoodVersion(t *testing.T) {
	clock, offset := filepath.Join(t.TempDir(), "clock"), time.Duration(0)
	passMinutes := func(minutes time.Duration) {
		offset += minutes * time.Minute
		testenv.SetClock(t, clock, offset)
		finishSecond()
	}
	passMinutes(0)

	m, unmount := newFilesModel(t, "ext4", "WEIR_TEST_CLOCK="+clock)
	m.endSecond(false) // the journal begins after the first point of a group

	m.must(os.Mkdir(filepath.Join(m.dir, "docs"), 0o755))
	m.write("docs/dump", 1024)
	m.write("invoice", 64) // a namesake of the short-lived file
	m.endSecond(false)
	oldest := m.files["docs/dump"]

	passMinutes(5)
	for name, size := range map[string]int{"docs/dump": 100 << 10, "docs/secret": 8192, "docs/large": 3 << 20, "docs/touched": 2 << 20} {
		m.write(name, size)
	}
	m.endSecond(true)

	passMinutes(5)
	m.write("docs/invoice", 4096)
	m.endSecond(false)
	good := maps.Clone(m.files)

	m.remove("docs/invoice")
	m.overwrite("docs/large")
	m.must(os.Chtimes(filepath.Join(m.dir, "docs/touched"), time.Time{}, time.Unix(1, 0)))
	for step := range 3 {
		m.write("docs/dump", (step+1)*150<<10)
		m.overwrite("docs/secret")
		m.endSecond(false)
	}
	m.must(os.Rename(filepath.Join(m.dir, "docs/secret"), filepath.Join(m.dir, "docs/secret.locked")))
	m.endSecond(true)

	m.must(unmount())
	weir(t, m.ctx, m.d, "wait", "v")
	awaitRetention(t, m.ctx, m.d, "v")

	earlier := m.points()
	m.wantPoints(earlier, m.find("/docs/invoice"))
	if found := m.find("/docs/touched").Found; found != nil {
		t.Errorf("a new modification time counts as a loss: %+v", found)
	}

	check := func() {
		for _, name := range []string{"invoice", "dump", "secret", "large"} {
			if m.getOffered("weir snapshot find v /mnt/files/docs/"+name, name) != good["docs/"+name] {
				t.Errorf("the search does not offer the good version of %s: %+v", name, m.find("/docs/"+name).Found)
			}
		}
		if m.getOffered(m.find("/docs/dump").Found.Earlier, "dump") != oldest {
			t.Error("the search further back does not offer the version before the good one")
		}
	}
	check()

	weir(t, m.ctx, m.d, "group", "create", "other")
	weir(t, m.ctx, m.d, "volume", "move", "v", "--group", "other")
	check()
}
