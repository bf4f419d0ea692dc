package replicate

import (
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// discardingNode acknowledges packs without storing them.
type discardingNode struct{ rpc.BulkServer }

func (discardingNode) PutPack(_ context.Context, r *rpc.PutPackRequest) (*rpc.PutPackReply, error) {
	r.Release()
	return &rpc.PutPackReply{}, nil
}

// linkProvider sends packs and commits to a discardingNode.
type linkProvider struct {
	Provider
	remote *Remote
}

func (p linkProvider) PutPack(ctx context.Context, group ident.GroupID, term uint64, k pack.Pack) error {
	return p.remote.PutPack(ctx, group, term, k)
}

func (p linkProvider) Commit(ctx context.Context, term uint64, c *chain.Commit, inline []pack.Pack) (uint64, error) {
	message := c.Encode()
	for _, k := range inline {
		message = append(message, k.Bytes...)
	}
	return 1, p.PutPack(ctx, c.Group, term, pack.Pack{Bytes: message})
}

// linkBench is a gateway's groups, with real connections to a discardingNode.
type linkBench struct {
	*testing.B
	pool       *Pool
	line       rpc.Line
	limit      rpc.Limit
	address    string
	tls        *tls.Config
	traffic    []*rpc.Traffic
	ignoreTags bool
}

func (b *linkBench) must(err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

func (b *linkBench) startNode() {
	web := httptest.NewTLSServer(nil) // only for its certificate
	defer web.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	b.must(err)
	server := grpc.NewServer(append(rpc.ServerOptions(), grpc.Creds(credentials.NewServerTLSFromCert(&web.TLS.Certificates[0])))...)
	rpc.RegisterBulkServer(server, discardingNode{})
	go func() { _ = server.Serve(l) }()
	b.Cleanup(server.Stop)
	b.address, b.tls = l.Addr().String(), &tls.Config{RootCAs: web.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}
}

func (b *linkBench) startGroup(spec intercept.VolumeSpec) *intercept.Group {
	g, err := intercept.Create(filepath.Join(b.TempDir(), "group"), intercept.Options{LogBudget: 256 << 20, EpochInterval: time.Second})
	b.must(err)
	_, err = g.CreateVolume(spec)
	b.must(err)
	traffic := new(rpc.Traffic)
	traffic.SetCommon(&b.limit)
	b.traffic = append(b.traffic, traffic)
	client, err := rpc.Dial(rpc.ClientOptions{Addresses: []string{b.address}, TLS: b.tls, Traffic: traffic, Line: &b.line})
	b.must(err)

	s := NewShipper(Options{
		Group:    g,
		Provider: linkProvider{newStore(), NewRemote(client)},
		Pool:     b.pool,
		Carried:  traffic.Delivered,
		Waiting:  traffic.Waiting,
		Logger:   slog.New(slog.DiscardHandler),
	})

	if b.ignoreTags {
		s.important = func([]intercept.EpochVolume) bool { return false }
	}

	s.turn.queue = new(turnQueue) // the copies do not take turns, so that they compete like the bulk writes of hosts
	traffic.SetPriority(s.Priority)
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(b.Context()) })

	b.Cleanup(func() {
		running.Wait()
		_, _ = client.Close(), g.Close()
	})
	return g
}

func (b *linkBench) delivered() (n int64) {
	for _, t := range b.traffic {
		n += t.Delivered()
	}
	return n
}

// run lets a database write scattered pages of random data, at a third of the link's rate, beside
// first copies.
func (b *linkBench) run(copies int) {
	const pageBytes, databaseBytes, duration = 8 << 10, 256 << 20, 30 * time.Second
	b.startNode()
	random := rand.NewChaCha8([32]byte{})
	database := b.startGroup(intercept.VolumeSpec{Name: "database", Size: databaseBytes})

	var images []string
	for range copies {
		image, err := os.Create(filepath.Join(b.TempDir(), "image"))
		b.must(err)
		_, err = io.CopyN(image, random, 32<<20)
		b.must(err)
		b.must(image.Close())
		images = append(images, image.Name())
	}

	for _, image := range images {
		b.startGroup(intercept.VolumeSpec{Name: "copy", Adopt: image})
	}

	for b.delivered() < int64(copies)<<20 {
		time.Sleep(100 * time.Millisecond)
	}

	var lags []float64
	page, began, before := make([]byte, pageBytes), time.Now(), b.delivered()
	for due := began; due.Sub(began) < duration; due = due.Add(3 * pageBytes * time.Second / slowLinkRate) {
		time.Sleep(time.Until(due))
		_, _ = random.Read(page) // never fails
		b.must(database.Volumes()[0].WriteAt(page, rand.Int64N(databaseBytes/pageBytes)*pageBytes, false))
		if p := database.Pending(); !p.Oldest().IsZero() {
			lags = append(lags, time.Since(p.Oldest()).Seconds())
		}
	}

	slices.Sort(lags)
	b.ReportMetric(lags[len(lags)/2], "lag-median-s")
	b.ReportMetric(lags[len(lags)*95/100], "lag-p95-s")
	b.ReportMetric(time.Since(began).Seconds(), "run-s")
	b.ReportMetric(100*float64(b.delivered()-before)/time.Since(began).Seconds()/slowLinkRate, "payload-%")
}

// BenchmarkImportance measures the lag of a database at 20 Mbit/s. That is either the gateway's
// limit, or the rate of a link that the gateway knows nothing about. The latter needs root.
func BenchmarkImportance(b *testing.B) {
	const inNamespace = "WEIR_TEST_SLOW_LOOPBACK"
	for _, name := range []string{"limit-alone", "limit-tags", "limit-ignored", "link-alone", "link-tags", "link-ignored"} {
		b.Run(name, func(b *testing.B) {
			bottleneck, variant, _ := strings.Cut(name, "-")
			bench := &linkBench{B: b, pool: NewPool(PoolOptions{}), ignoreTags: variant == "ignored"}
			switch {
			case bottleneck == "limit":
				bench.limit.Set(slowLinkRate)
			case os.Getenv(inNamespace) == "":
				cmd := exec.CommandContext(b.Context(), "sh", "-ec", `ip link set lo up mtu 1500
					tc qdisc add dev lo root tbf rate 20mbit burst 128kb latency 100ms
					exec "$0" -test.run '^$' -test.bench "Importance/$1"`, os.Args[0], name)
				cmd.Env, cmd.SysProcAttr = append(os.Environ(), inNamespace+"=1"), &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
				cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
				bench.must(cmd.Run())
				return
			}

			if variant == "alone" {
				bench.run(0)
			} else {
				bench.run(8)
			}
		})
	}
}
