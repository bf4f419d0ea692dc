package jobs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func open(t *testing.T, dir string) *Manager {
	t.Helper()
	m, err := Open(Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return m
}

// over waits for the end of a job.
func over(t *testing.T, m *Manager, id string) api.Job {
	t.Helper()
	changed, stop := m.Watch()
	defer stop()

	for {
		j, err := m.Get(id)
		if err != nil {
			t.Fatal(err)
		}
		if j.Over() {
			return j
		}
		<-changed
	}
}

// until is a job that runs until it is cancelled.
func until(ctx context.Context, report func(api.Progress)) (any, error) {
	report(api.Progress{What: "waiting", Total: 1})
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestOutcomes(t *testing.T) {
	for name, tc := range map[string]struct {
		work    Work
		cancel  bool
		state   string
		problem error
	}{
		"done": {func(context.Context, func(api.Progress)) (any, error) { return map[string]int{"n": 7}, nil }, false, api.JobDone, nil},
		"failed": {func(context.Context, func(api.Progress)) (any, error) {
			return nil, fmt.Errorf("%w: x", api.ErrNotFound)
		}, false,
			api.JobFailed, api.ErrNotFound},
		"panics":    {func(context.Context, func(api.Progress)) (any, error) { panic("index out of range") }, false, api.JobFailed, api.ErrInternal},
		"no JSON":   {func(context.Context, func(api.Progress)) (any, error) { return func() {}, nil }, false, api.JobFailed, api.ErrInternal},
		"cancelled": {until, true, api.JobCancelled, nil},
		"done although cancelled": {func(ctx context.Context, _ func(api.Progress)) (any, error) {
			<-ctx.Done()
			return 1, nil
		}, true, api.JobDone, nil},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			m := open(t, dir)
			j, err := m.Start("verify", "verify", "eve", tc.work)
			if err != nil || j.Over() {
				t.Fatalf("%+v, %v", j, err)
			}

			if tc.cancel {
				if _, err := m.Cancel(j.ID); err != nil {
					t.Fatal(err)
				}
			}

			j = over(t, m, j.ID)
			if j.State != tc.state || tc.problem != nil && !errors.Is(j.Problem, tc.problem) || (tc.problem == nil) != (j.Problem == nil) {
				t.Errorf("%+v", j)
			}
			if _, err := m.Cancel(j.ID); !errors.Is(err, api.ErrConflict) {
				t.Errorf("cancel at the end: %v", err)
			}

			again, err := open(t, dir).Get(j.ID)
			if err != nil || again.State != j.State || strings.Join(strings.Fields(string(again.Result)), "") != string(j.Result) || len(again.Log) != len(j.Log) {
				t.Errorf("kept %+v, %v; was %+v", again, err, j)
			}
		})
	}
}

// A job that was running at a shutdown or crash is reported as interrupted, and its number is not
// reused.
func TestRestart(t *testing.T) {
	dir, copied := t.TempDir(), t.TempDir()
	m := open(t, dir)
	if _, err := m.Start("scrub", "scrub", "eve", until); err != nil {
		t.Fatal(err)
	}

	b, err := os.ReadFile(filepath.Join(dir, "1.json")) // as a crash leaves it
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(copied, "1.json"), b, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Start("scrub", "scrub", "eve", until); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("a job begins after the end: %v", err)
	}

	for _, d := range []string{dir, copied} {
		m := open(t, d)
		if j, err := m.Get("1"); err != nil || j.State != api.JobInterrupted || j.Ended.IsZero() {
			t.Errorf("%+v, %v", j, err)
		}
		if j, err := m.Start("scrub", "scrub", "eve", until); err != nil || j.ID != "2" {
			t.Errorf("%+v, %v", j, err)
		}
	}
}

func TestDamagedFile(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"3.json": "{",
		"4.json": `{"version":2,"job":{}}`,
		"x.json": "?",
		"5.txt":  "?",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	m := open(t, dir)
	list := m.List()
	if len(list) != 2 || list[0].ID != "4" || list[0].State != api.JobFailed || list[1].Problem == nil {
		t.Errorf("%+v", list)
	}
	if j, err := m.Start("scrub", "scrub", "eve", until); err != nil || j.ID != "5" {
		t.Errorf("%+v, %v", j, err)
	}
}

func TestBounds(t *testing.T) {
	dir := t.TempDir()
	m := open(t, dir)
	quick := func(context.Context, func(api.Progress)) (any, error) { return nil, nil }
	for range jobsKept + 5 {
		j, err := m.Start("verify", "verify", "eve", quick)
		if err != nil {
			t.Fatal(err)
		}
		over(t, m, j.ID)
	}

	list := m.List()
	files, err := os.ReadDir(dir)
	if err != nil || len(list) != jobsKept || len(files) != jobsKept || list[0].ID != fmt.Sprint(jobsKept+5) {
		t.Errorf("%d jobs, %d files, newest %s, %v", len(list), len(files), list[0].ID, err)
	}

	var long sync.WaitGroup
	for range runningMax {
		long.Add(1)
		if _, err := m.Start("scrub", "scrub", "eve", func(ctx context.Context, r func(api.Progress)) (any, error) {
			defer long.Done()
			return until(ctx, r)
		}); err != nil {
			t.Fatal(err)
		}
	}

	if _, err := m.Start("scrub", "scrub", "eve", until); !errors.Is(err, api.ErrTooMany) {
		t.Errorf("one too many: %v", err)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}

	long.Wait()
}

// A job that logs a lot uses bounded memory, and keeps its first and last lines.
func TestLogKeepsBothEnds(t *testing.T) {
	m := open(t, t.TempDir())
	j, err := m.Start("verify", "verify", "eve", func(_ context.Context, report func(api.Progress)) (any, error) {
		for i := range 10 * logLines {
			report(api.Progress{What: fmt.Sprintf("step %d %s", i, strings.Repeat("x", 2*logTextsMax))})
		}
		return nil, nil
	})
	if err != nil {
		t.Fatal(err)
	}

	j = over(t, m, j.ID)
	if n := len(j.Log); n != logLines || !strings.HasPrefix(j.Log[1].Text, "step 0 ") || !strings.HasPrefix(j.Log[n-2].Text, fmt.Sprintf("step %d ", 10*logLines-1)) || len(j.Log[5].Text) > logTextsMax {
		t.Errorf("%d lines", n)
	}
}

// A job does not start if its file cannot be written.
func TestNothingBeginsThatIsNotKept(t *testing.T) {
	dir := t.TempDir()
	m := open(t, dir)
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Start("scrub", "scrub", "eve", func(context.Context, func(api.Progress)) (any, error) {
		t.Error("it has begun")
		return nil, nil
	}); !errors.Is(err, api.ErrUnavailable) {
		t.Errorf("%v", err)
	}
}

// A job that is past its point of no return outlasts its cancellation, but not the manager.
func TestCancellationAfterThePointOfNoReturn(t *testing.T) {
	m := open(t, t.TempDir())
	startAndCancel := func(finish <-chan struct{}) string {
		passed := make(chan error)
		j, err := m.Start("cutover", "cutover", "ann", func(ctx context.Context, _ func(api.Progress)) (any, error) {
			passed <- noreturn.Pass(ctx)
			select {
			case <-finish:
			case <-ctx.Done():
			}
			return nil, ctx.Err()
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := <-passed; err != nil {
			t.Fatal(err)
		}
		if j, err = m.Cancel(j.ID); err != nil || !j.Fixed {
			t.Fatalf("cancellation: %+v, %v", j, err)
		}
		return j.ID
	}

	finish := make(chan struct{})
	finished, stuck := startAndCancel(finish), startAndCancel(nil)
	close(finish)

	if j := over(t, m, finished); j.State != api.JobDone {
		t.Errorf("the job is %s, want done", j.State)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	if j := over(t, m, stuck); j.State != api.JobInterrupted {
		t.Errorf("after Close the job is %s, want interrupted", j.State)
	}
}

// fullDisk has no space for new files.
type fullDisk struct{ vfs.OS }

func (fullDisk) Create(string) (vfs.File, error) { return nil, syscall.ENOSPC }

func TestJobRunsOnAFullDisk(t *testing.T) {
	m, err := Open(Options{Dir: t.TempDir(), Files: durable.On(fullDisk{}), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()

	j, err := m.Start("failover", "failover", "ann", func(context.Context, func(api.Progress)) (any, error) { return 1, nil })
	if err != nil {
		t.Fatal(err)
	}
	if j = over(t, m, j.ID); j.State != api.JobDone {
		t.Errorf("the job is %s, want done", j.State)
	}
}
