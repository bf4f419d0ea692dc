package system

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// lostParts are the parts of DATA/provider that a node loses, one at a time.
var lostParts = []string{"node.json", "raft", "raft/log", "raft/snapshots", "packs", "replica", "."}

// folderFaults destroy a node's stored data while another node is down.
func folderFaults() []fault {
	all := []fault{{"a node goes back to an earlier state", (*nemesis).putBack}}
	for _, part := range lostParts {
		all = append(all, fault{"a node loses " + part, func(n *nemesis, t *testing.T, ctx context.Context) {
			lossy := n.lossy(t, ctx)
			n.loseFolder(t, ctx, lossy, func() error { return os.RemoveAll(filepath.Join(n.dir, lossy, "provider", part)) })
		}})
	}
	return all
}

// putBack rolls a node's data directory back to an earlier state.
func (n *nemesis) putBack(t *testing.T, ctx context.Context) {
	lossy := n.lossy(t, ctx)
	folder, before := filepath.Join(n.dir, lossy, "provider"), filepath.Join(t.TempDir(), "before")
	n.kill(t, lossy)

	if err := os.CopyFS(before, os.DirFS(folder)); err != nil {
		t.Fatal(err)
	}

	n.again(t, ctx, lossy)
	n.advance(t, ctx, 20)

	n.loseFolder(t, ctx, lossy, func() error {
		if err := os.RemoveAll(folder); err != nil {
			return err
		}
		return os.CopyFS(folder, os.DirFS(before))
	})
}

// lossy returns a node that is not the leader, did not bootstrap the cluster, and has space for the
// data that is set aside.
func (n *nemesis) lossy(t *testing.T, ctx context.Context) string {
	t.Helper()
	leader := n.leader(t, ctx)
	for _, i := range n.rng.Perm(len(n.names)) {
		if name := n.names[i]; i > 0 && name != n.small && name != leader {
			return name
		}
	}

	testenv.Eventually(t, "the first node is reachable and has taken over", func() error {
		_, err := harness.Run(ctx, weirBinary, "cluster", "transfer", n.names[0], "--admin", n.gateway.Addresses.Admin)
		return err
	})

	return leader
}

func (n *nemesis) kill(t *testing.T, name string) {
	t.Helper()
	if err := n.nodes[name].Kill(); err != nil {
		t.Fatal(err)
	}
}

// loseFolder makes a node lose its data while the leader reboots and a third node, which lacks the
// latest points, comes back. Those two must not elect a leader that lacks these points.
func (n *nemesis) loseFolder(t *testing.T, ctx context.Context, lossy string, lose func() error) {
	t.Helper()
	leader := n.leader(t, ctx)
	away := slices.DeleteFunc(slices.Clone(n.names), func(name string) bool { return name == leader || name == lossy })[0]
	n.kill(t, away)
	n.advance(t, ctx, 50)
	n.kill(t, lossy)
	n.kill(t, leader)

	if err := lose(); err != nil {
		t.Fatal(err)
	}

	n.tookEffect()
	n.again(t, ctx, away)
	n.again(t, ctx, lossy)
	time.Sleep(2 * time.Second) // give the two time to elect a leader, if they can
	n.again(t, ctx, leader)
	n.advance(t, ctx, 100)
}
