package system

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestBucketIsASlowDisk reads a point and a clone from a bucket that first answers "slow down" and
// then rejects the keys, for more attempts than a node makes. Hosts must wait and then get the
// data. A waiting host blocks neither clone deletion nor daemon shutdown.
//
//weir:extra
func TestBucketIsASlowDisk(t *testing.T) {
	s := buckettest.StartServer(t)
	ctx := testContext(t, 5*time.Minute)

	var status, refusals atomic.Int64
	address := s.Front(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/packs/") && refusals.Add(-1) >= 0 {
			buckettest.Refuse(w, r, int(status.Load()), map[int64]string{503: "SlowDown", 403: "AccessDenied"}[status.Load()])
			return true
		}
		return buckettest.AsB2(w, r)
	})

	settings := filepath.Join(t.TempDir(), "weir.yaml")
	if err := os.WriteFile(settings, fmt.Appendf(nil, "encryption: {new_packs: off}\ns3: {url: %q, credentials: %q, lift_after: 1s, cache: 0}\n", address, s.Keys()), 0o600); err != nil {
		t.Fatal(err)
	}

	d := start(t, ctx, upSpec(t, "--volume", "web:16M", "--config", settings))
	content, host := pattern(5, 8<<20), dialNBD(t, d, "web")
	if err := errors.Join(host.WriteAt(content, 0, true), host.Close()); err != nil {
		t.Fatal(err)
	}

	weir(t, ctx, d, "snapshot", "create", "web@p")
	weir(t, ctx, d, "snapshot", "serve", "web@p", "--writable", "--name", "c")

	testenv.Eventually(t, "all content is in the bucket", func() error {
		b, err := bucketOf(ctx, d)
		if err == nil && (b.WaitingBytes > 0 || b.Bytes < uint64(len(content))) {
			err = fmt.Errorf("%+v", b)
		}
		return err
	})

	if err := d.Stop(); err != nil { // restart to empty the memory caches
		t.Fatal(err)
	}

	d = start(t, ctx, d.Spec)
	for _, c := range []struct {
		export             string
		off, status, times int64
	}{{"web@c", 2 << 20, 503, 5}, {"web@p", 4 << 20, 403, 2}} {
		status.Store(c.status)
		refusals.Store(c.times)
		got := make([]byte, 4096)
		if err := dialNBD(t, d, c.export).ReadAt(got, c.off); err != nil || !bytes.Equal(got, content[c.off:][:4096]) || refusals.Load() >= 0 {
			t.Errorf("%+v: %v, with %d refusals left", c, err, refusals.Load())
		}
	}

	waiting := func(export string, end func()) {
		const forever = 1 << 30
		refusals.Store(forever)
		host, read := dialNBD(t, d, export), make(chan error, 1)
		go func() { read <- host.ReadAt(make([]byte, 4096), 6<<20) }()

		testenv.Eventually(t, "the host waits", func() error {
			if refusals.Load() == forever {
				return errors.New("the bucket was not asked")
			}
			return nil
		})

		if end(); <-read == nil {
			t.Errorf("%s was read without the bucket", export)
		}
	}

	waiting("web@c", func() { weir(t, ctx, d, "clone", "delete", "c", "--force", "--yes") })
	waiting("web@p", func() {
		if err := d.Stop(); err != nil {
			t.Error(err)
		}
	})
}
