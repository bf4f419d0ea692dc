package raftstore

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/raftdisk"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// Of 256 volumes, only the changed one is sent and stored in the Raft log. A commit whose response
// was lost is still recognized when repeated.
func TestUnchangedVolumesAreLeftOut(t *testing.T) {
	const commits, bytesMax = 20, 1000
	c := startCluster(t, 1)
	g, n := c.gateway(), c.nodes["n1"]
	g.mustOpen()

	var traffic rpc.Traffic
	cl, err := rpc.Dial(rpc.ClientOptions{
		Addresses: []string{n.Address()},
		TLS:       c.ca.Issue(rights.Gateway, "gw"),
		Traffic:   &traffic,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()

	remote, volumes := replicate.NewRemote(cl), manyVolumes()
	commit := func(i int, twice bool) {
		volumes[i].State.Lo++
		next := g.next("")
		next.Volumes = volumes
		if twice {
			_, err := g.send(next)
			wantErr(t, err, nil)
		}
		if number, err := remote.Commit(g.ctx(), g.term, next, nil); err != nil || number != uint64(i+1) || !n.has(next.Point()) {
			t.Fatalf("commit %d makes point %d: %v", i+1, number, err)
		}
		g.head = next.Point()
	}

	commit(0, false)
	sent, first := traffic.Sent.Load(), n.raft.Core().LastIndex()+1
	for i := range commits {
		commit(1+i, false)
	}

	sent = (traffic.Sent.Load() - sent) / commits
	commit(1+commits, true)
	last := n.raft.Core().LastIndex()
	c.stop("n1")

	log, err := raftdisk.Open(raftdisk.Options{Dir: filepath.Join(c.dir, "n1/raft/log"), Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}

	largest := 0
	for i := first; i <= last; i++ {
		var l raft.Log
		wantErr(t, log.GetLog(i, &l), nil)
		largest = max(largest, len(l.Data))
	}

	wantErr(t, log.Close(), nil)
	whole := len((&chain.Commit{Volumes: volumes}).Encode())
	if t.Logf("of %d bytes %d are sent, %d logged", whole, sent, largest); sent > bytesMax || largest > bytesMax {
		t.Errorf("want at most %d", bytesMax)
	}

	n = c.start("n1")
	commit(2+commits, false)
}

// A gateway learns that a pack would find no quorum without sending it.
func TestQuestionForAPackNeedsAQuorum(t *testing.T) {
	c := startCluster(t, 3)
	g := c.gateway()
	g.mustOpen()

	p := randomPack(100)
	ask := func() error {
		_, err := rpc.NewProviderClient(g.cl).HavePacks(rpc.ForUpload(g.ctx(), new(atomic.Int64)), &rpc.HavePacksRequest{
			Group: g.group.UUID[:],
			Term:  g.term,
			Packs: []*rpc.PackRef{{Id: p.ID[:], Size: p.Size}},
		})
		return err
	}

	followers := slices.DeleteFunc(slices.Collect(maps.Keys(c.nodes)), func(n string) bool { return n == c.leader() })
	c.stop(followers[0])
	if err := ask(); err != nil {
		t.Errorf("with two of three replicas: %v", err)
	}

	c.stop(followers[1])
	err := ask()
	wantErr(t, err, rpc.ErrNoQuorum)
	if text := fmt.Sprint(err); !strings.Contains(text, "node "+followers[0]) || strings.Contains(text, "rpc error") {
		t.Errorf("the refusal says %q", text)
	}
}
