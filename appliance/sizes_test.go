package appliance

import (
	"context"
	"encoding/binary"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/integrity/verify"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/points"
	"github.com/weirstor/weir/appliance/points/inspect"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/replicate/rpc"
)

// counted counts the calls to the provider and the bytes in its responses.
type counted struct {
	grpc.ClientConnInterface
	calls, bytes atomic.Int64
}

func (c *counted) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	err := c.ClientConnInterface.Invoke(ctx, method, args, reply, opts...)
	c.calls.Add(1)
	if m, ok := reply.(proto.Message); ok {
		c.bytes.Add(int64(proto.Size(m)))
	}
	return err
}

// countedGroups reads recovery points with its own provider client, so that those reads are counted
// too.
type countedGroups struct {
	*group.Set
	calls rpc.ProviderClient
}

func (g countedGroups) PointDevice(volume, point string) (*pointdev.Device, error) {
	d, err := g.Set.PointDevice(volume, point)
	if err != nil {
		return nil, err
	}
	return pointdev.New(g.calls, d.Name, d.Point, d.Volume, d.Size(), d.BlockSize()), nil
}

// TestCommandsFollowContent uses an 8 TiB volume with 12 KiB of data. No command's cost may depend
// on the volume's size.
func TestCommandsFollowContent(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{Name: "v", Size: 8 << 40, BlockSize: 512}}
	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	n := &counted{ClientConnInterface: s.cluster.Conn}
	client := cluster.New(s.proc) // the system's own client cannot be changed, because its goroutines use it
	var traffic rpc.Traffic       // of the comparisons, which do not use Calls
	conn, hangUp, err := s.cluster.Dial(&traffic)
	if err != nil {
		t.Fatal(err)
	}
	defer hangUp()

	client.Conn, client.Calls, client.LocalNode = conn, rpc.NewProviderClient(n), s.cluster.LocalNode
	verifier, inspector := verify.New(client, s.groups, s.alerting), inspect.New(s.proc, client, countedGroups{s.groups, client.Calls}, s.pins)
	catalog := points.NewCatalog(s.proc, client, s.groups, s.pins, s.pointReader)
	d := dial(t, s, "v")
	defer d.Close()

	block := make([]byte, 4096)
	for i, off := range []int64{1 << 20, 3 << 40, 8<<40 - 4096} {
		block[0] = byte(i + 1)
		if err := d.WriteAt(block, off, false); err != nil {
			t.Fatal(err)
		}
		if i > 0 {
			if _, err := s.points.CreateSnapshot(t.Context(), api.DefaultGroup, []string{"", "one", "two"}[i]); err != nil {
				t.Fatal(err)
			}
		}
	}

	for _, x := range []struct {
		what string
		do   func() error
	}{
		{"verify", func() error {
			r, err := verifier.Verify(t.Context(), "v", quiet)
			if n := traffic.Sent.Load() + traffic.Received.Load(); err == nil && (!r.Equal || n > 16<<10) {
				t.Errorf("verify took %d bytes: %+v", n, r)
			}
			return err
		}},
		{"diff", func() error {
			r, err := inspector.Diff(t.Context(), "v", "one", "two", 10, quiet)
			if err == nil && r.Changed != 512 {
				t.Errorf("diff: %+v", r)
			}
			return err
		}},
		{"explain", func() error { _, err := inspector.Explain(t.Context(), "v", 3<<40, 4096); return err }},
		{"explain all", func() error { _, err := inspector.Explain(t.Context(), "v@two", 0, 0); return err }},
		{"list", func() error { _, err := catalog.Snapshots(t.Context(), api.DefaultGroup); return err }},
	} {
		calls, bytes := n.calls.Load(), n.bytes.Load()
		if err := x.do(); err != nil {
			t.Errorf("%s: %v", x.what, err)
		}
		calls, bytes = n.calls.Load()-calls, n.bytes.Load()-bytes
		t.Logf("%s: %d calls, %d bytes", x.what, calls, bytes)
		if calls == 0 || calls > 100 || bytes > 8<<20 {
			t.Errorf("%s of a volume with next to nothing on it: %d calls, %d bytes from the provider", x.what, calls, bytes)
		}
	}
}

// The hashes for an equal volume take at most 0.005 % of its data. The count is taken before TLS,
// so the limit is a fifth lower.
//
//weir:extra
func TestVerifySendsFewHashes(t *testing.T) {
	c := testConfig(t)
	c.Volumes = []config.Volume{{
		Name:      "small",
		Size:      64 << 20,
		BlockSize: 512,
	}, {
		Name:      "large",
		Size:      256 << 20,
		BlockSize: 512,
	}}

	s := start(t, api.RoleAll, c)
	defer stop(t, s)

	var traffic rpc.Traffic
	conn, hangUp, err := s.cluster.Dial(&traffic)
	if err != nil {
		t.Fatal(err)
	}
	defer hangUp()

	client := cluster.New(s.proc)
	client.Conn, client.Calls, client.LocalNode = conn, rpc.NewProviderClient(conn), s.cluster.LocalNode

	for _, v := range c.Volumes {
		d, piece := dial(t, s, v.Name), make([]byte, 1<<20)
		defer d.Close()

		for off := int64(0); off < int64(v.Size); off += int64(len(piece)) {
			for at := 4096; at < len(piece); at += 4096 { // the first block is a hole
				binary.LittleEndian.PutUint64(piece[at:], uint64(off)+uint64(at))
			}
			if err := d.WriteAt(piece, off, false); err != nil {
				t.Fatal(err)
			}
		}

		if _, err := verify.New(s.cluster, s.groups, s.alerting).Verify(t.Context(), v.Name, quiet); err != nil { // waits until the node has the data
			t.Fatal(err)
		}

		before := traffic.Sent.Load() + traffic.Received.Load()
		r, err := verify.New(client, s.groups, s.alerting).Verify(t.Context(), v.Name, quiet)
		n := traffic.Sent.Load() + traffic.Received.Load() - before
		if t.Logf("%d bytes for %d MiB", n, v.Size>>20); err != nil || !r.Equal || n > uint64(v.Size)/25_000 {
			t.Errorf("that is too much, or the result is wrong: %+v, %v", r, err)
		}
	}
}
