package raftstore

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/pack/packtest"
	"github.com/weirstor/weir/replicate/rpc"
)

// nowhere accepts packs over the same service as a node and discards them.
type nowhere struct{}

func (nowhere) PutPack(context.Context, *rpc.PutPackRequest) (*rpc.PutPackReply, error) {
	return &rpc.PutPackReply{}, nil
}

func (nowhere) FetchPack(context.Context, *rpc.FetchPackRequest) (*rpc.PackData, error) {
	return nil, rpc.ErrUnknown
}

// serveNowhere returns a client of a server without a store, with the cluster's certificates and
// the options of a node.
func (c *testCluster) serveNowhere(b *testing.B) *rpc.Client {
	b.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}

	s := grpc.NewServer(append(rpc.ServerOptions(), grpc.Creds(credentials.NewTLS(c.ca.Issue(rights.Node, "nowhere"))))...)
	rpc.RegisterBulkServer(s, nowhere{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Serve(ln)
	}()

	b.Cleanup(func() {
		s.Stop()
		<-done
	})

	cl, err := rpc.Dial(rpc.ClientOptions{Addresses: []string{ln.Addr().String()}, TLS: c.ca.Issue("gateway", "gw")})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = cl.Close() })
	return cl
}

// spent returns the CPU time that the process has used so far.
func spent(b *testing.B) time.Duration {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		b.Fatal(err)
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// Parameters of each round of BenchmarkIngest.
const (
	ingestPacks     = 32
	ingestPackBytes = 4 << 20
	ingestAtOnce    = 4
)

// BenchmarkIngest puts 128 MiB of packs, four at a time, alternately to a server without a store
// and to a cluster of one or three nodes. It reports the cluster's throughput, and its bytes per
// CPU second, as a fraction of that server's. Client and nodes share one process.
func BenchmarkIngest(b *testing.B) {
	for _, nodes := range []int{1, 3} {
		name := map[int]string{1: "one", 3: "three"}[nodes]
		b.Run(name, func(b *testing.B) { benchIngest(b, nodes) })
	}
}

func benchIngest(b *testing.B, nodes int) {
	c := startCluster(b, nodes)
	g := c.gateway()
	g.mustOpen()
	none := c.serveNowhere(b)
	random := rand.NewChaCha8([32]byte{byte(nodes)})
	payload := make([]byte, ingestPackBytes)
	var stored, passed, storedCPU, passedCPU time.Duration
	for b.Loop() {
		var packs []pack.Pack
		for range ingestPacks {
			_, _ = random.Read(payload)
			w := packtest.NewWriter(pack.Wire)
			if _, err := w.Append(1, payload); err != nil {
				b.Fatal(err)
			}
			packs = append(packs, w.Finish())
		}

		took, cpu := putAll(b, none, g, packs)
		passed, passedCPU = passed+took, passedCPU+cpu
		took, cpu = putAll(b, g.cl, g, packs)
		stored, storedCPU = stored+took, storedCPU+cpu
	}

	mib := float64(b.N) * ingestPacks * ingestPackBytes / (1 << 20)
	b.ReportMetric(mib/stored.Seconds(), "MiB/s")
	b.ReportMetric(mib/passed.Seconds(), "grpc-MiB/s")
	b.ReportMetric(passed.Seconds()/stored.Seconds(), "of-grpc")
	b.ReportMetric(mib/storedCPU.Seconds(), "MiB/cpu-s")
	b.ReportMetric(mib/passedCPU.Seconds(), "grpc-MiB/cpu-s")
}

// putAll puts packs and returns the elapsed time and the CPU time.
func putAll(b *testing.B, cl *rpc.Client, g *testGateway, packs []pack.Pack) (took, cpu time.Duration) {
	b.Helper()
	next := make(chan pack.Pack, len(packs))
	for _, p := range packs {
		next <- p
	}

	close(next)
	cpu = spent(b)
	began := time.Now()

	var wg sync.WaitGroup
	for range ingestAtOnce {
		wg.Go(func() {
			for p := range next {
				if _, err := rpc.PutPack(b.Context(), cl, &rpc.PutPackRequest{
					Group: g.group,
					Term:  g.term,
					ID:    p.ID,
					Data:  p.Bytes,
				}); err != nil {
					b.Error(err)
				}
			}
		})
	}

	wg.Wait()
	return time.Since(began), spent(b) - cpu
}
