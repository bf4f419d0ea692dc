package points

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/origin"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// fileState is a file in one second. Its content is identified by the second in which it was written.
type fileState struct {
	size    int64 // -1: the file does not exist
	written int
}

// fileLife is a journal with one point in each second.
type fileLife []fileState

// set gives the file new content of a size, which lasts for some seconds. It returns the last of them.
func (l *fileLife) set(size int64, seconds int) int {
	state := fileState{size: size}
	if size > 0 {
		state.written = len(*l)
	}
	*l = append(*l, slices.Repeat([]fileState{state}, seconds)...)
	return len(*l) - 1
}

func (l fileLife) sample(second int) sample {
	s := sample{point: &rpc.PointInfo{Number: uint64(second), Time: time.Unix(int64(second), 5e8).UnixNano()}}
	s.until = timeOf(s.point)
	if state := l[second]; state.size >= 0 {
		s.file = &api.PointFile{}
		s.version = origin.Version{Type: fs.File, Size: state.size}
		s.edition = state.written
	}
	return s
}

func (l fileLife) sampleAt(_ context.Context, h history, i int, at time.Time) (*sample, time.Time, error) {
	second := int(at.Add(-5e8).Unix())
	if second < 0 || (i >= 0 && second == int(h[i].point.GetNumber())) {
		return nil, at, nil
	}
	return new(l.sample(second)), at, nil
}

// search returns the seconds of the versions that a search offers. Only the first and the last second
// have stored points.
func (l fileLife) search(t *testing.T) (first, last int, probes int64) {
	f := &lossFinder{history: history{l.sample(0), l.sample(len(l) - 1)}, journal: l, report: func(api.Progress) {}}
	if f.history.newestExisting() == nil {
		if err := f.scan(t.Context(), time.Unix(0, 0), "", func(context.Context) error { return nil }); err != nil {
			t.Fatal(err)
		}
	}

	scanned := f.probes
	first, last, err := f.find(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if first < 0 {
		return -1, -1, f.probes - scanned
	}
	return int(f.history[first].point.GetNumber()), int(f.history[last].point.GetNumber()), f.probes - scanned
}

// Each story returns the last second of the good version, and that of the last version with other content
// than the present one.
var lossStories = map[string]func(l *fileLife, rng *rand.Rand) (good, last int){
	"never changed": func(l *fileLife, rng *rand.Rand) (int, int) {
		l.set(-1, 1+rng.IntN(100))
		l.set(0, rng.IntN(30))
		l.set(100, 1+rng.IntN(500))
		return -1, -1
	},
	"never there": func(l *fileLife, rng *rand.Rand) (int, int) {
		l.set(-1, 2+rng.IntN(200))
		return -1, -1
	},
	"edited twice, with a pause": func(l *fileLife, rng *rand.Rand) (int, int) {
		l.set(100, 200+rng.IntN(500))
		good := l.set(90, 130+rng.IntN(500))
		l.set(80, 1+rng.IntN(500))
		return good, good
	},
	"short-lived": func(l *fileLife, rng *rand.Rand) (int, int) {
		l.set(-1, 1+rng.IntN(500))
		good := l.set(100, 1+rng.IntN(1+rng.IntN(200)))
		l.set(-1, 1+rng.IntN(500))
		return good, good
	},
	"overwritten slowly": func(l *fileLife, rng *rand.Rand) (good, last int) {
		good = l.set(100, 130+rng.IntN(500))
		l.set(0, rng.IntN(35))
		for size := range 1 + rng.Int64N(20) {
			last = l.set(10*(size+1), 1+rng.IntN(35))
		}
		l.set(400, 1+rng.IntN(500))
		return good, last
	},
	"emptied, and overwritten much later": func(l *fileLife, rng *rand.Rand) (good, last int) {
		good = l.set(100, 130+rng.IntN(500))
		l.set(rng.Int64N(2)-1, 130+rng.IntN(5000))
		for size := range 1 + rng.Int64N(20) {
			last = l.set(10*(size+1), 1+rng.IntN(35))
		}
		l.set(400, 1+rng.IntN(500))
		return good, last
	},
	"encrypted in place, and renamed": func(l *fileLife, rng *rand.Rand) (good, last int) {
		good = l.set(100, 130+rng.IntN(500))
		for range 1 + rng.IntN(10) {
			last = l.set(100, 1+rng.IntN(35))
		}
		l.set(-1, 1+rng.IntN(500))
		return good, last
	},
	"encrypted soon after it was created": func(l *fileLife, rng *rand.Rand) (good, last int) {
		l.set(-1, 1+rng.IntN(500))
		good = l.set(100, 8+rng.IntN(50))
		for range 1 + rng.IntN(5) {
			last = l.set(100, 1)
		}
		l.set(-1, 1+rng.IntN(500))
		return good, last
	},
	"in constant use, and deleted in steps": func(l *fileLife, rng *rand.Rand) (good, last int) {
		for size := range int64(2000) {
			good = l.set(100+size, 1+rng.IntN(3))
		}
		last = good
		for size := range rng.Int64N(5) {
			last = l.set(50-size, 1)
		}
		l.set(-1, 1+rng.IntN(500))
		return good, last
	},
}

func TestSearchFindsTheLastGoodVersion(t *testing.T) {
	const probesMax = 128 // half of the assembled points that a group may have
	rng := testenv.Rand(t)

	for name, story := range lossStories {
		for range 100 {
			var life fileLife
			wantGood, wantLast := story(&life, rng)
			if good, last, probes := life.search(t); good != wantGood || last != wantLast || probes > probesMax {
				t.Errorf("%s: found the seconds %d and %d with %d probes, want %d and %d", name, good, last, probes, wantGood, wantLast)
				break
			}
		}
	}
}

// sparseJournal has a point only every few seconds.
type sparseJournal struct {
	fileLife
	every int
}

func (j sparseJournal) sampleAt(ctx context.Context, h history, i int, at time.Time) (*sample, time.Time, error) {
	second := int(at.Unix()) / j.every * j.every
	seen, _, err := j.fileLife.sampleAt(ctx, h, i, time.Unix(int64(second), 5e8))
	return seen, time.Unix(int64(second+j.every), -1), err
}

// The file is in one point, which the scan reaches late. It must read no point twice, and keep
// none of those without the file.
func TestScanReadsTheWholeJournal(t *testing.T) {
	const points = 1 << 17
	for _, every := range []int{1, 7} {
		var life fileLife
		life.set(-1, every)
		life.set(100, every)
		life.set(-1, (points-2)*every+1)

		var last api.Progress
		f := &lossFinder{
			history: history{life.sample(0), life.sample(len(life) - 1)},
			journal: sparseJournal{life, every},
			report:  func(p api.Progress) { last = p },
		}
		if err := f.scan(t.Context(), time.Unix(0, 0), "", func(context.Context) error { return nil }); err != nil {
			t.Fatal(err)
		}

		if len(f.history) != 3 || !f.history[1].exists() {
			t.Errorf("a point every %d s: %d samples, and the file is %+v", every, len(f.history), f.history.newestExisting())
		}
		if f.probes < points/3 || f.probes > points || last.Done >= last.Total {
			t.Errorf("a point every %d s: %d reads of %d points, and the progress %+v", every, f.probes, points, last)
		}
	}
}

func TestCandidatesOfHostPaths(t *testing.T) {
	for typed, want := range map[string][]string{
		"/mnt/files/a.txt ":  {"/mnt/files/a.txt", "/files/a.txt", "/a.txt"},
		`D:\docs\a.txt`:      {"/docs/a.txt", "/a.txt"},
		`\\server\share\a`:   {"/server/share/a", "/share/a", "/a"},
		`\docs\a.txt`:        {"/docs/a.txt", "/a.txt"},
		"partition 2:/etc/a": {"partition 2:/etc/a"},
		`a\xff`:              {`a\xff`},
	} {
		if got := newHostPath(typed).candidates; !slices.Equal(got, want) {
			t.Errorf("%q: %q, want %q", typed, got, want)
		}
	}
}
