package freeze

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// fakeKernel freezes nothing. The name of a mount says how its freeze behaves. The guests of
// tests/system freeze real file systems.
type fakeKernel struct {
	start time.Time
	dirty int64

	mu    sync.Mutex
	calls []string
}

func (k *fakeKernel) note(call, mount string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.calls = append(k.calls, fmt.Sprint(time.Since(k.start), " ", call, " ", mount))
	slices.Sort(k.calls)
}

func (k *fakeKernel) sync(string) error          { return nil }
func (k *fakeKernel) dirtyBytes() (int64, error) { return k.dirty, nil }
func (k *fakeKernel) thaw(mount string) error    { k.note("thaw", mount); return nil }

func (k *fakeKernel) freeze(mount string) error {
	if err, fails := map[string]error{
		"busy":   syscall.EBUSY,
		"vfat":   syscall.EOPNOTSUPP,
		"broken": syscall.EIO,
	}[mount]; fails {
		return err
	}

	if mount == "slow" {
		time.Sleep(5 * time.Second)
	}

	k.note("freeze", mount)
	return nil
}

func TestFreezeAlwaysEnds(t *testing.T) {
	for _, c := range []struct {
		name, mounts string
		release      time.Duration
		dirty        int64
		want, err    string
	}{
		{"at the limit", "a b", time.Hour, 0, "0s freeze a, 0s freeze b, 2s thaw a, 2s thaw b", ""},
		{"when the agent is done", "a", time.Second, 0, "0s freeze a, 1s thaw a", ""},
		{"while another freeze blocks", "a slow b", time.Hour, 0, "0s freeze a, 2s thaw a, 5s freeze slow, 5s thaw slow", ""},
		{"but not another program's", "busy vfat a", time.Hour, 0, "0s freeze a, 2s thaw a", ""},
		{"after an error", "a broken b", time.Hour, 0, "0s freeze a, 0s thaw a", "input/output error"},
		{"or is declined", "a", time.Hour, 1 << 30, "", "1024 MiB"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				k, records := &fakeKernel{start: time.Now(), dirty: c.dirty}, t.TempDir()
				ctx, cancel := context.WithTimeout(t.Context(), c.release)
				defer cancel()

				err := hold(ctx, k, Request{
					Mounts:  strings.Fields(c.mounts),
					Limit:   2 * time.Second,
					Records: records,
				}, io.Discard)
				if (err == nil) != (c.err == "") || !strings.Contains(fmt.Sprint(err), c.err) {
					t.Errorf("error %v, want %q", err, c.err)
				}
				if got := strings.Join(k.calls, ", "); got != c.want {
					t.Errorf("got %q, want %q", got, c.want)
				}
				if left, _ := os.ReadDir(records); len(left) > 0 {
					t.Errorf("records are left: %v", left)
				}
			})
		})
	}
}

// The records of a running freezer are what a killed one leaves behind.
func TestRecordsNameWhatIsFrozen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		records, left := t.TempDir(), filepath.Join(t.TempDir(), "records")
		var freezer sync.WaitGroup
		freezer.Go(func() {
			if err := hold(t.Context(), &fakeKernel{}, Request{
				Mounts:  []string{"a", "busy", "slow", "b"},
				Limit:   time.Second,
				Records: records,
			}, io.Discard); err != nil {
				t.Error(err)
			}
		})
		defer freezer.Wait()

		synctest.Wait()
		if err := os.CopyFS(left, os.DirFS(records)); err != nil {
			t.Fatal(err)
		}

		k := &fakeKernel{start: time.Now()}
		for range 2 {
			if err := thawRecorded(k, left); err != nil {
				t.Fatal(err)
			}
		}

		if want := []string{"0s thaw a", "0s thaw slow"}; !slices.Equal(k.calls, want) {
			t.Errorf("got %q, want %q", k.calls, want)
		}
	})
}
