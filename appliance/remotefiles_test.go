package appliance

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/points"
	"github.com/weirstor/weir/appliance/points/inspect"
	"github.com/weirstor/weir/appliance/transfer/filetree"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

const (
	remoteImageBytes = 16 << 20
	remoteSmallFiles = 300
	remoteSmallBytes = 1000
)

// remoteImage returns an ext4 file system with many small files, and with large as the file /large.
func remoteImage(t *testing.T, large []byte) []byte {
	tree, image := t.TempDir(), filepath.Join(t.TempDir(), "image")
	errs := []error{os.Mkdir(filepath.Join(tree, "d\xff"), 0o755), os.WriteFile(filepath.Join(tree, "large"), large, 0o644)}
	for i := range remoteSmallFiles {
		content, _ := io.ReadAll(io.LimitReader(rand.NewChaCha8([32]byte{1, byte(i), byte(i >> 8)}), remoteSmallBytes))
		errs = append(errs, os.WriteFile(filepath.Join(tree, "d\xff", fmt.Sprint(i)), content, 0o644))
	}

	errs = append(errs, exec.Command("mke2fs", "-qt", "ext4", "-b", "4096", "-d", tree, image, fmt.Sprint(remoteImageBytes/4096)).Run())
	content, err := os.ReadFile(image)
	if err := errors.Join(append(errs, err)...); err != nil {
		t.Fatal(err)
	}
	return content
}

// startRemoteGateway starts a gateway with the volume v, and its node in role all. The node's process
// has a gateway of its own, which has no right to that volume.
func startRemoteGateway(t *testing.T) *System {
	nodeConfig := testConfig(t)
	node := start(t, api.RoleAll, nodeConfig)
	t.Cleanup(func() { stop(t, node) })

	c := testConfig(t)
	c.Certs = filepath.Join(t.TempDir(), "remote")
	c.Providers = []string{node.clusterNode.Raft.Address()}
	c.Volumes = []config.Volume{{Name: "v", Size: remoteImageBytes, BlockSize: 512}}

	authority, err := certs.OpenAuthority(filepath.Join(nodeConfig.Data, "certs", "ca"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := authority.Issue(c.Certs, certs.Gateway, "remote", time.Now()); err != nil {
		t.Fatal(err)
	}

	gateway := start(t, api.RoleGateway, c)
	t.Cleanup(func() { stop(t, gateway) })
	return gateway
}

// A gateway gets only the result of its work on files: it reads no blocks of a point itself, and
// receives little more than it has asked for. The tests of nodequery count the calls for the result.
func TestGatewayGetsOnlyTheResult(t *testing.T) {
	testenv.Need(t, "mke2fs")
	s, ctx := startRemoteGateway(t), t.Context()
	large, _ := io.ReadAll(io.LimitReader(rand.NewChaCha8([32]byte{}), 3<<20))

	host := dial(t, s, "v")
	defer host.Close()
	for i, content := range [][]byte{remoteImage(t, large), make([]byte, remoteImageBytes)} {
		if err := host.WriteAt(content, 0, false); err != nil {
			t.Fatal(err)
		}
		if _, err := s.points.CreateSnapshot(ctx, api.DefaultGroup, []string{"full", "wiped"}[i]); err != nil {
			t.Fatal(err)
		}
	}

	var traffic rpc.Traffic
	conn, hangUp, err := s.cluster.Dial(&traffic)
	if err != nil {
		t.Fatal(err)
	}
	defer hangUp()

	lookups := &counted{ClientConnInterface: conn}
	client := cluster.New(s.proc) // the system's own client cannot be changed, because its goroutines use it
	client.Conn, client.Calls = conn, rpc.NewProviderClient(lookups)
	reader := points.NewReader(s.proc, client, s.groups, s.pins)
	inspector := inspect.New(s.proc, client, countedGroups{s.groups, client.Calls}, s.pins)

	var account rpc.Account
	ctx = rpc.WithAccount(ctx, &account)

	for _, x := range []struct {
		what     string
		bytesMax int
		do       func() (isRight bool, _ error)
	}{
		{"list", 16 << 10, func() (bool, error) {
			list, err := reader.PointFiles(ctx, "main", "full", "v", "/d\xff", 1000)
			return len(list.Items) == remoteSmallFiles && list.Point == "full" && list.Path == `/d\xff`, err
		}},
		{"list nothing", 4 << 10, func() (bool, error) {
			_, err := reader.PointFiles(ctx, "main", "full", "v", "/none", 1000)
			return errors.Is(err, api.ErrNotFound), nil
		}},
		{"find", 16 << 10, func() (bool, error) {
			search, err := reader.FindFile(ctx, calls.FindFileIn{Group: "main", Path: "/large"}, quiet)
			return search.Found != nil && search.Found.File.Size == int64(len(large)), err
		}},
		{"diff", 16 << 10, func() (bool, error) {
			diff, err := inspector.Diff(ctx, "v", "full", "wiped", 1000, quiet)
			return len(diff.Files) > remoteSmallFiles && diff.Changed > int64(len(large)), err
		}},
		{"get a directory", remoteSmallFiles * remoteSmallBytes * 5 / 4, func() (bool, error) {
			var archive bytes.Buffer
			in := calls.ReadPointArchiveIn{Group: "main", Point: "full", Path: "/d\xff"}
			if err := reader.PointArchive(ctx, in, func(string) io.Writer { return &archive }); err != nil {
				return false, err
			}

			out := filepath.Join(t.TempDir(), "out")
			_, err := filetree.Extract(filetree.NewReader(&archive), out, false)
			files, _ := os.ReadDir(out)
			return len(files) == remoteSmallFiles, err
		}},
		{"get a part of a file", len(large), func() (bool, error) {
			in := calls.ReadPointFileIn{Group: "main", Point: "full", Path: "/large", Part: calls.Part{Off: 100_000}}
			content, n, err := reader.PointFile(ctx, in)
			if err != nil {
				return false, err
			}
			defer content.Close()

			got, err := io.ReadAll(content)
			return bytes.Equal(got, large[in.Off:]) && n == int64(len(got)), err
		}},
	} {
		lookups.calls.Store(0)
		before := traffic.Received.Load()
		tripsBefore := account.RoundTrips()
		isRight, err := x.do()

		received := int(traffic.Received.Load() - before)
		trips := account.RoundTrips() - tripsBefore
		t.Logf("%s: %d round trips, %d other calls, %d bytes", x.what, trips, lookups.calls.Load(), received)
		if err != nil || !isRight {
			t.Errorf("%s has a wrong result: %v", x.what, err)
		}
		if isSmall := received < 1<<20; isSmall && trips > 25 {
			t.Errorf("%s: want at most 25 round trips", x.what)
		}
		if lookups.calls.Load() > 1 || received == 0 || received > x.bytesMax {
			t.Errorf("%s: want at most one other call and %d bytes", x.what, x.bytesMax)
		}
	}
}
