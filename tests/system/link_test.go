package system

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/metrics"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

var officeLine = harness.LineShape{Mbit: 50, RoundTrip: 20 * time.Millisecond, Queue: 100 * time.Millisecond}

// keepsToLimit limits a gateway, and starts a transfer that would need minutes. Once the transfer
// is under way, commands must work, and the line must have carried no more than the limit allows.
// The transfer then finishes without the limit.
func (r *lineRig) keepsToLimit(gateway *harness.Daemon, carried *atomic.Int64, transfer ...string) {
	r.t.Helper()
	const bytesPerSecond, allowance = 1e6 / 8, 384 << 10
	began, before := time.Now(), carried.Load()
	weir(r.t, r.ctx, gateway, "group", "limit", "--all", "1Mbit")

	done := make(chan error, 1)
	go func() {
		_, err := harness.Run(r.ctx, append(append([]string{weirBinary}, transfer...), "--data", gateway.Data)...)
		done <- err
	}()
	testenv.Until(r.t, "the transfer is under way", func() bool { return len(done) > 0 || carried.Load()-before > 2*allowance })

	weir(r.t, r.ctx, gateway, "cluster", "status")
	status, err := gateway.Client.Status(r.ctx)
	r.must(err)
	if status.Outage != nil || status.Limit().InForce != "1Mbit" {
		r.t.Errorf("%s: the status has the outage %+v and the limit %+v", transfer, status.Outage, status.Limit())
	}

	bytes := carried.Load() - before
	allowed := int64(1.15*bytesPerSecond*time.Since(began).Seconds()) + allowance
	if bytes > allowed || len(done) > 0 {
		r.t.Errorf("%s: the line has carried %d bytes, and the limit allows %d; ended: %v", transfer, bytes, allowed, len(done) > 0)
	}

	weir(r.t, r.ctx, gateway, "group", "limit", "--all", "unlimited")
	r.must(<-done)
}

// One command limits what a running gateway sends, what it reads of a point, and its restores.
//
//weir:extra
func TestGatewayLimitCoversBothDirections(t *testing.T) {
	r := newLineRig(t, officeLine, 1)
	if r == nil {
		return
	}

	weir(t, r.ctx, r.gateway, "group", "limit", "--all", "1Mbit")
	r.write(24 << 20)
	r.keepsToLimit(r.gateway, &r.line.Out.Bytes, "wait", "v0")

	node := filepath.Join(r.sites.dir, "p1")
	token := r.token(r.node, "gateway")
	second := start(t, r.ctx, r.sites.spec("gw2", []string{"gateway", "--name", "gw2", "--token", token,
		"--admin", "127.0.0.1:0", "--nbd", "127.0.0.1:0", "--iscsi", "off"}))
	run(t, r.ctx, weirBinary, "group", "grant", "gw/v0", "--to", "gw2", "--data", node)
	r.keepsToLimit(second, &r.line.Back.Bytes, "group", "restore", "main", "--from", "gw/v0")

	// An export fetches only the blocks that the volume no longer has.
	weir(t, r.ctx, second, "snapshot", "create", "v0@copy")
	r.gateway = second
	r.write(24 << 20)
	weir(t, r.ctx, second, "wait", "v0")
	r.keepsToLimit(second, &r.line.Back.Bytes, "snapshot", "export", "v0@copy", filepath.Join(t.TempDir(), "copy.raw"))
}

// The gateway's limit does not apply to a node on the same computer.
func TestGatewayLimitSparesItsOwnNode(t *testing.T) {
	ctx, began := testContext(t, 4*time.Minute), time.Now()
	d := start(t, ctx, upSpec(t, "--volume", "v:64M"))
	if out := weir(t, ctx, d, "group", "limit", "--all", "512kbit"); !strings.Contains(out, "has no effect") {
		t.Errorf("the command does not say that the limit has no effect:\n%s", out)
	}

	const size = 24 << 20 // needs more than the test's four minutes at the limit
	content := make([]byte, 1<<20)
	host := dialNBD(t, d, "v")
	for off := int64(0); off < size; off += 1 << 20 {
		_, _ = rand.Read(content) // never fails
		if err := host.WriteAt(content, off, false); err != nil {
			t.Fatal(err)
		}
	}

	weir(t, ctx, d, "wait", "v")
	s, err := d.Client.Status(ctx)
	if allowed := uint64(time.Since(began).Seconds() * 512e3 / 8); err != nil || s.Groups[0].Wire.SentBytes <= allowed {
		t.Errorf("%+v, %v; the limit allows %d bytes", s.Groups, err, allowed)
	}
}

// The status and the metrics show the delay and the loss of the line, and its rate.
//
//weir:extra
func TestStatusShowsTheLink(t *testing.T) {
	shape := harness.LineShape{Mbit: 2, RoundTrip: 80 * time.Millisecond, Queue: 200 * time.Millisecond, Loss: 0.03}
	r := newLineRig(t, shape, 1)
	if r == nil {
		return
	}

	r.write(32 << 20)
	r.awaitBytes(1 << 20)

	// The gateway measures the line only after each poll of the cluster, which can take seconds.
	var status api.Status
	testenv.Eventually(t, "the status describes the transfer", func() (err error) {
		status, err = r.gateway.Client.Status(r.ctx)
		r.must(err)

		link := status.Link
		if link.Local || link.SentRate >= 1.5*shape.Mbit*1e6/8 {
			t.Fatalf("%+v on the line %+v", link, shape)
		}
		if link.RoundTripSeconds < shape.RoundTrip.Seconds() || link.Loss < shape.Loss/4 || link.SentRate <= link.ReceivedRate {
			return fmt.Errorf("%+v on the line %+v", link, shape)
		}
		return nil
	})

	if out := weir(t, r.ctx, r.gateway, "status"); !strings.Contains(out, "round trip") {
		t.Errorf("the status lacks the link:\n%s", out)
	}
	if text := string(metrics.Text(status)); !strings.Contains(text, "weir_link_loss_ratio 0.") {
		t.Errorf("the metrics lack the loss:\n%s", text)
	}
}

// awaitProgress waits until a first copy of size random bytes is said to have reached each of several
// marks, with a time left. The progress must stay near the line's count, which includes the headers
// of the packets and the other calls.
func (r *lineRig) awaitProgress(before, size int64, progress func() *api.FirstSync) {
	r.t.Helper()
	for _, mark := range []int64{1 << 20, 2 << 20, 3 << 20} {
		r.awaitBytes(before + mark - r.line.Out.Bytes.Load())
		testenv.Until(r.t, "the progress follows the line", func() bool {
			least := (r.line.Out.Bytes.Load()-before)*85/100 - 256<<10
			f := progress()
			most := r.line.Out.Bytes.Load() - before + 320<<10 // a write to the socket counts before it has returned
			if f == nil || f.TotalBytes != size {
				r.t.Fatalf("the first copy of %d bytes is described as %+v", size, f)
			}

			sent := size - f.LeftBytes
			if sent < least || sent > most {
				r.t.Fatalf("%+v: %d bytes are said to be sent, want %d to %d", f, sent, least, most)
			}
			return sent >= mark && f.SecondsLeft > 0
		})
	}
}

var thinLine = harness.LineShape{Mbit: 2, RoundTrip: 20 * time.Millisecond, Queue: 200 * time.Millisecond}

// The progress of a volume's first sync follows the line long before the first commit.
//
//weir:extra
func TestFirstSyncCountsWhatHasCrossed(t *testing.T) {
	r := newLineRig(t, thinLine, 1)
	if r == nil {
		return
	}

	image, content := filepath.Join(t.TempDir(), "old.raw"), make([]byte, 48<<20)
	_, _ = r.random.Read(content) // never fails
	r.must(os.WriteFile(image, content, 0o600))

	before := r.line.Out.Bytes.Load()
	weir(t, r.ctx, r.gateway, "volume", "create", "old", "--adopt", image, "--group", "v0")
	r.awaitProgress(before, int64(len(content)), func() *api.FirstSync {
		v, err := r.gateway.Client.Volume(r.ctx, "old")
		r.must(err)
		return v.FirstSync
	})
}
