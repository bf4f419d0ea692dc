package nodequery

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/replicate/readahead"
	"github.com/weirstor/weir/replicate/rpc"
)

// roundTrip is in the virtual time of package synctest, in which computing takes no time. The time
// of a query therefore counts its sequential calls.
const roundTrip = 100 * time.Millisecond

const testMemoryBytes = 128 << 20

var testPoints = []*rpc.Point{{Group: bytes.Repeat([]byte{1}, 16)}}

// testNode answers the query "noise", whose content is as long as its input says.
type testNode struct {
	*Server
	query   Query[int64, string]
	seed    byte
	written atomic.Int64
	failure error // follows the content
}

func noise(seed byte, n int64) io.Reader { return io.LimitReader(rand.NewChaCha8([32]byte{seed}), n) }

func newTestNode(t *testing.T, seed byte) *testNode {
	n := &testNode{seed: seed}
	n.query = Query[int64, string]{Name: "noise", Run: n.run}
	n.Server = NewServer(testMemoryBytes, slog.New(slog.DiscardHandler), n.query.Handler())
	n.Start(new(cluster.Client))
	t.Cleanup(func() { n.Close() })
	return n
}

func (n *testNode) run(ctx context.Context, r Request, size int64) (string, Content, error) {
	switch size {
	case -1:
		panic("a fault of the parser")
	case -2:
		r.Report(api.Progress{What: "searching"})
		<-ctx.Done()
		return "", nil, ctx.Err()
	case -3:
		return "", nil, hoard(ctx)
	}

	return "result", func(w io.Writer) error {
		_, err := io.Copy(w, io.TeeReader(noise(n.seed, size), n))
		return errors.Join(err, n.failure)
	}, nil
}

// hoard keeps allocating until ctx ends, or it has twice the node's memory.
func hoard(ctx context.Context) error {
	const stepBytes = 16 << 20
	var kept [][]byte
	for len(kept) < 2*testMemoryBytes/stepBytes && ctx.Err() == nil {
		kept = append(kept, make([]byte, stepBytes))
		runtime.GC()
		time.Sleep(memoryPoll)
	}

	runtime.KeepAlive(kept)
	return ctx.Err()
}

func (n *testNode) Write(p []byte) (int, error) {
	n.written.Add(int64(len(p)))
	return len(p), nil
}

func (n *testNode) queries() int {
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.mu.answers)
}

// testLine carries the calls of a gateway to a node.
type testLine struct {
	caller string
	pool   *readahead.Pool
	node   atomic.Pointer[testNode]
	bytes  atomic.Int64
	ahead  atomic.Uint64 // the most parts that were requested and not yet read

	perPart time.Duration // the time that a part occupies the line
	mu      sync.Mutex
	free    time.Time     // when the line has sent all replies
	queued  time.Duration // the longest wait of a reply
}

func newPool(bytes int64) *readahead.Pool {
	return readahead.NewPool(bytes, func() time.Duration { return roundTrip })
}

func lineTo(n *testNode, caller string) *testLine {
	l := &testLine{caller: caller, pool: newPool(testMemoryBytes)}
	l.node.Store(n)
	return l
}

func (l *testLine) ReadAnswer(ctx context.Context, r *rpc.AnswerRequest, _ ...grpc.CallOption) (*rpc.AnswerReply, error) {
	time.Sleep(roundTrip / 2)
	reply, err := l.node.Load().ReadAnswer(ctx, l.caller, r)
	l.bytes.Add(int64(proto.Size(r) + proto.Size(reply)))

	l.mu.Lock()
	wait := max(time.Until(l.free), 0) + l.perPart*time.Duration(len(reply.GetData()))/partBytes
	l.free = time.Now().Add(wait)
	l.queued = max(l.queued, wait)
	l.ahead.Store(max(l.ahead.Load(), r.GetPart()-r.GetReceived()+1))
	l.mu.Unlock()

	time.Sleep(wait + roundTrip/2)
	return reply, err
}

func (l *testLine) open(ctx context.Context, size int64, report func(api.Progress)) (io.ReadCloser, error) {
	_, content, err := l.node.Load().query.open(ctx, l, l.pool, size, report, testPoints)
	return content, err
}

func (l *testLine) mustOpen(t *testing.T, size int64) io.ReadCloser {
	t.Helper()
	content, err := l.open(t.Context(), size, func(api.Progress) {})
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// wantNoise compares digests, because the node would count a copy of the content as its own memory.
func wantNoise(t *testing.T, content io.Reader, size int64) {
	t.Helper()
	got, want := sha256.New(), sha256.New()
	n, err := io.Copy(got, content)
	_, _ = io.Copy(want, noise(0, size)) // never fails
	if err != nil || !bytes.Equal(got.Sum(nil), want.Sum(nil)) {
		t.Errorf("got %d bytes and %v, want the %d that were sent", n, err, size)
	}
}

func TestAnswersTakeFewRoundTrips(t *testing.T) {
	for _, x := range []struct {
		size    int64
		perPart time.Duration
		trips   time.Duration // in addition to the time for the bytes
	}{
		{0, 0, 1},
		{100 << 10, 0, 1},
		{40 << 20, 2 * time.Millisecond, 10},   // 500 Mbit/s
		{10 << 20, 500 * time.Millisecond, 20}, // 2 Mbit/s
	} {
		synctest.Test(t, func(t *testing.T) {
			node := newTestNode(t, 0)
			line := lineTo(node, "gw")
			line.perPart = x.perPart

			began := time.Now()
			content := line.mustOpen(t, x.size)
			wantNoise(t, content, x.size)
			content.Close()

			forBytes := x.perPart * time.Duration(x.size/partBytes)
			if trips := (time.Since(began) - forBytes) / roundTrip; trips > x.trips {
				t.Errorf("%d bytes took %d round trips, want at most %d", x.size, trips, x.trips)
			}
			if n := line.bytes.Load(); n > x.size+x.size/100+200 {
				t.Errorf("%d bytes took %d on the line", x.size, n)
			}
			if line.queued > 5*time.Second || node.queries() != 0 {
				t.Errorf("%d bytes: a reply was queued for %v, and %d queries remain", x.size, line.queued, node.queries())
			}
		})
	}
}

func TestPartsStayWithinThePool(t *testing.T) {
	const size, poolParts = 8 << 20, 16
	synctest.Test(t, func(t *testing.T) {
		line := lineTo(newTestNode(t, 0), "gw")
		line.pool = newPool(poolParts * partBytes)

		// The later answers would get no memory if the abandoned ones had kept theirs.
		for range 3 {
			line.ahead.Store(0)
			content := line.mustOpen(t, size)
			if _, err := io.CopyN(io.Discard, content, size/2); err != nil {
				t.Fatal(err)
			}
			content.Close()

			if ahead := line.ahead.Load(); ahead > poolParts || ahead < poolParts/2 {
				t.Errorf("%d parts were in flight, in a pool for %d", ahead, poolParts)
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestAnswerContinuesAfterInterruptions(t *testing.T) {
	const size = 8 << 20
	synctest.Test(t, func(t *testing.T) {
		first := newTestNode(t, 0)
		line := lineTo(first, "gw")
		content := line.mustOpen(t, size)
		defer content.Close()

		var got bytes.Buffer
		_, _ = io.CopyN(&got, content, 1<<20)
		time.Sleep(2 * idleMax)
		if first.queries() != 0 {
			t.Error("the node keeps a query that nobody reads")
		}

		_, _ = io.CopyN(&got, content, 2<<20)
		line.node.Store(newTestNode(t, 0))
		wantNoise(t, io.MultiReader(&got, content), size)
	})
}

func TestAnotherAnswerIsDetected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		line := lineTo(newTestNode(t, 0), "gw")
		content := line.mustOpen(t, 8<<20)
		defer content.Close()

		line.node.Store(newTestNode(t, 1))
		if _, err := io.Copy(io.Discard, content); !errors.Is(err, api.ErrDiffers) {
			t.Errorf("a mixture of two answers: %v", err)
		}
	})
}

func TestFailuresReachTheCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newTestNode(t, 0)
		line := lineTo(node, "gw")
		if _, err := line.open(t.Context(), -1, nil); !errors.Is(err, api.ErrInternal) {
			t.Errorf("after a panic: %v", err)
		}

		node.failure = api.Advise(fmt.Errorf("%w: gone", api.ErrNotFound), "look elsewhere")
		content := line.mustOpen(t, 1<<20)
		defer content.Close()

		n, err := io.Copy(io.Discard, content)
		if n != 1<<20 || !errors.Is(err, api.ErrNotFound) || api.ProblemOf(err).Action != "look elsewhere" {
			t.Errorf("got %d bytes and %v", n, err)
		}
	})
}

func TestCancellationEndsTheQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newTestNode(t, 0)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		_, err := lineTo(node, "gw").open(ctx, -2, func(p api.Progress) {
			if p.What == "searching" {
				cancel()
			}
		})
		if !errors.Is(err, context.Canceled) || node.queries() != 0 {
			t.Errorf("%v, and %d queries remain", err, node.queries())
		}
	})
}

func TestOneGatewayCannotExhaustTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newTestNode(t, 0)
		ask := func(stream byte, part uint64) (*rpc.AnswerReply, error) {
			request := &rpc.AnswerRequest{Stream: []byte{stream}, Query: "noise", Input: []byte("1000000000000"), Points: testPoints, Part: part}
			return node.ReadAnswer(t.Context(), "greedy", request)
		}

		for stream := range byte(10) {
			if reply, err := ask(stream, partsHeldMax-1); err != nil || reply.GetPending() != (stream >= queriesMin/2) {
				t.Errorf("query %d: pending is %v, %v", stream, reply.GetPending(), err)
			}
		}
		if _, err := ask(0, partsHeldMax); !errors.Is(err, rpc.ErrBadRequest) {
			t.Errorf("a part beyond the window: %v", err)
		}
		if n := node.written.Load(); n > queriesMin/2*(partsHeldMax+2*partsAhead)*partBytes {
			t.Errorf("the node holds %d bytes for the gateway", n)
		}

		content := lineTo(node, "other").mustOpen(t, 1<<20)
		defer content.Close()
		wantNoise(t, content, 1<<20)
	})
}

func TestQueryCannotExhaustTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 8 << 20
		node := newTestNode(t, 0)
		earlier := lineTo(node, "other").mustOpen(t, size)
		defer earlier.Close()

		_, err := lineTo(node, "greedy").open(t.Context(), -3, nil)
		if !errors.Is(err, api.ErrConflict) {
			t.Errorf("a query that takes twice the node's memory: %v", err)
		}
		wantNoise(t, earlier, size)
	})
}
