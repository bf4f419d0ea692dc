package web

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"
	_ "time/tzdata"

	"go.uber.org/goleak"

	"github.com/weirstor/weir/admin/api"
)

// The tests run in a zone that differs from UTC and changes its clocks.
func TestMain(m *testing.M) {
	var err error
	if time.Local, err = time.LoadLocation("Europe/Berlin"); err != nil {
		panic(err)
	}
	goleak.VerifyTestMain(m)
}

// fake is a Source in memory.
type fake struct {
	failovers []api.Failover // nil for some of each state
	mu        sync.Mutex
	status    api.Status
	events    []api.Event
	sessions  []api.Session
	decisions []api.Decision
	viewer    Viewer
	machines  api.MachineList
	failbacks []api.FailbackRun
	alerts    []api.Alert
	minutes   []api.TrafficMinute
	discarded uint64 // bytes in the journal
	names     api.HomeNames
	hangs     bool // queries for points and clones wait until they are canceled

	pointsAt map[string]api.Snapshot // by group ID; if set, the other groups have no point at any time
}

var _ Source = (*fake)(nil)

func (f *fake) Status() api.Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.status
}

func (f *fake) change(to func(st *api.Status)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	// A background reader may still hold the slices of an earlier status.
	f.status.Volumes, f.status.Groups = slices.Clone(f.status.Volumes), slices.Clone(f.status.Groups)
	to(&f.status)
}

func (f *fake) Events(uint64) []api.Event { return f.events }

func (f *fake) Sessions() []api.Session { return f.sessions }

func (f *fake) Access(context.Context, string) (api.Access, error) { return api.Access{}, nil }

func (f *fake) Packaging(context.Context, string) (api.Packaging, error) {
	return api.Packaging{Sensitivity: "balanced"}, nil
}

func (f *fake) Decisions(context.Context, string, int64, int64, int) ([]api.Decision, error) {
	return f.decisions, nil
}

// manyGroups is a status of n groups, each with a volume and a disk.
func manyGroups(n int) api.Status {
	st := api.Status{
		Version:   "1",
		Role:      api.RoleAll,
		Node:      "p1",
		Now:       time.Now(),
		Health:    api.Health{State: api.HealthOK},
		Addresses: api.Addresses{NBD: "0.0.0.0:10809", ISCSI: "127.0.0.1:3260"},
	}

	for i := range n {
		group, volume := fmt.Sprintf("gateway-%d/main", i), fmt.Sprintf("vm%d", i)
		st.Groups = append(st.Groups, api.Group{
			Name:        group,
			ID:          fmt.Sprintf("g%d", i),
			Volumes:     []string{volume},
			Replication: "on",
			Committed:   api.Point{Timeline: "t", End: uint64(1000 * i), Digest: "d", Time: st.Now},
			LagSeconds:  float64(i) / 10,
			Log:         api.Log{UsedBytes: 1 << 20, BudgetBytes: 1 << 30},
			Wire:        api.Wire{HostBytes: 4 << 30, CommittedBytes: 1 << 30, SentBytes: 1 << 26, PackBytes: 1 << 26},
			Recovery: api.Recovery{
				State:          api.RecoveryReady,
				Time:           st.Now,
				Loss:           api.Loss{Known: true},
				StandbyVolumes: 1,
			},
		})

		st.Volumes = append(st.Volumes, api.Volume{
			Name:      volume,
			ID:        fmt.Sprintf("v%d", i),
			Group:     group,
			Size:      1 << 40,
			BlockSize: 512,
			Attach:    api.Attach{NBD: "nbd://0.0.0.0:10809/" + volume, ISCSI: "iscsi://127.0.0.1:3260/iqn.2026-11.io.weir:" + volume + "/0"},
			Chunks: []api.ChunkCount{{
				Class:     "SmallData",
				Bytes:     300,
				WireBytes: 30,
			}, {
				Class:     "LargeData",
				Bytes:     700,
				WireBytes: 500,
			}},
		})

		st.Disks = append(st.Disks, api.Disk{
			ID:       fmt.Sprintf("d%d", i),
			Volume:   volume,
			VolumeID: fmt.Sprintf("v%d", i),
			State:    "clean",
		})
	}

	return st
}

// newSite makes a site of f.
func newSite(t testing.TB, f *fake) http.Handler {
	t.Helper()
	if f.viewer.Role == RoleNone {
		f.viewer.Role = RoleAdmin
	}

	ctx, cancel := context.WithCancel(context.Background())
	s, err := New(ctx, Options{
		Source:    f,
		HomeNames: func() api.HomeNames { return f.names },
		Viewer:    func(*http.Request) Viewer { return f.viewer },
		Fail:      func(r *http.Request, err error) { t.Errorf("%s: %v", r.URL.Path, err) },
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		cancel()
		s.Wait()
	})

	mux := http.NewServeMux()
	for _, r := range s.Routes() {
		mux.Handle("GET "+r.Path, r.Handler)
	}

	return mux
}

// get asks for a page and returns the answer.
func get(t testing.TB, h http.Handler, path string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequest(http.MethodGet, path, nil)
	for i := 0; i+1 < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)

	// A live update, a label and a Copy button each find their element by its ID.
	seen := map[string]bool{}
	for _, id := range elementID.FindAllString(w.Body.String(), -1) {
		if seen[id] {
			t.Errorf("%s has%s twice", path, id)
		}
		seen[id] = true
	}
	return w
}

var elementID = regexp.MustCompile(` id="[^"]*"`)

func (f *fake) Counters() api.Status { return f.Status() }
