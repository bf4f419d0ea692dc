package raftstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/raftdisk"
	"github.com/weirstor/weir/tests/testenv"
)

// TestLostIdentity starts a node whose node.json is missing, empty or foreign. The node recovers
// its identity from the Raft log, or says what to do.
func TestLostIdentity(t *testing.T) {
	c := newTestCluster(t)
	c.real = true
	c.startNodes(1)
	w := newWriter(t, c.gateway(), 1<<20, 1)
	w.mustOpen()

	id, file := c.nodes["n1"].ID(), filepath.Join(c.dir, "n1", consensus.IdentityFile)
	for _, lose := range []func() error{
		func() error { return os.Remove(file) },
		func() error { return os.Truncate(file, 0) },
		func() error { return os.WriteFile(file, []byte("{}"), 0o600) },
	} {
		w.sameEverywhere(c, w.epoch(""))
		c.stop("n1")
		if err := lose(); err != nil {
			t.Fatal(err)
		}
		if got := c.start("n1").ID(); got != id {
			t.Fatalf("the node came back as %s, it was %s", got, id)
		}
		w.cl = c.client()
		w.mustOpen()
	}

	c.stop("n1")

	// Earlier builds do not store the node's identity in the Raft log.
	forget(t, c)
	opt := c.options("n1")
	opt.Bootstrap, opt.Listen = true, "127.0.0.1:0"

	refused := func(why string) {
		t.Helper()
		n, err := Open(opt)
		if err == nil {
			err = n.Close()
		}
		if !errors.Is(err, consensus.ErrNoIdentity) {
			t.Fatalf("%s: %v", why, err)
		}
	}

	whole, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}

	refused("without its identity")
	if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a node that was refused has an identity now: %v", err)
	}

	var other consensus.DirIdentity
	if err := json.Unmarshal(whole, &other); err != nil {
		t.Fatal(err)
	}

	other.ID = ident.NewUUID()
	if err := consensus.WriteIdentity(filepath.Dir(file), other); err != nil {
		t.Fatal(err)
	}

	refused("with an identity that its cluster does not know")
	forget(t, c)
	if err := os.WriteFile(file, whole, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := c.start("n1").ID(); got != id {
		t.Fatalf("with its file back the node is %s, it was %s", got, id)
	}

	c.stop("n1")

	forget(t, c)
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if _, err := c.recover("n1", false); !errors.Is(err, consensus.ErrNoIdentity) {
		t.Fatalf("recovered by halves: %v", err)
	}
	if out, err := c.recover("n1", true); err != nil || len(out.Groups) != 1 || out.Groups[0].Head != w.head {
		t.Fatalf("recovered %+v, %v", out, err)
	}

	c.start("n1")
	w.cl = c.client()
	w.mustOpen()
	w.sameEverywhere(c, w.epoch(""))
}

// TestChangedIdentityInRaftLog damages the identity in Raft's log so that it is still valid JSON. A
// node with peers rejoins by itself. A single node refuses to start until it is recovered.
//
//weir:no-race
//weir:extra
func TestChangedIdentityInRaftLog(t *testing.T) {
	for field, change := range map[string]func(*consensus.DirIdentity){
		"cluster": func(f *consensus.DirIdentity) { f.Cluster.UUID = ident.NewUUID() },
		"name":    func(f *consensus.DirIdentity) { f.Name = "n9" },
		"id":      func(f *consensus.DirIdentity) { f.ID = ident.NewUUID() },
	} {
		for nodes, want := range map[int]string{1: "recover", 3: ""} {
			t.Run(fmt.Sprintf("%s/%d nodes", field, nodes), func(t *testing.T) {
				t.Parallel()
				s := newSweepCase(t, nodes, "refuse", 1)
				f, err := consensus.ReadIdentity(s.dir)
				change(&f)

				b, jsonErr := json.Marshal(f)
				if err := errors.Join(err, jsonErr); err != nil {
					t.Fatal(err)
				}

				setIdentityInLog(t, s.c, b)
				if step := s.start(); step != want {
					t.Fatalf("the node needed the step %q, want %q", step, want)
				}

				s.g.Write(noise(3, 512), 0)
				testenv.Eventually(t, "n1 has the newest point", func() error { return s.read(s.g.Commit(), s.g.Content()) })
			})
		}
	}
}

// forget removes the identity of n1 from the Raft log.
func forget(t *testing.T, c *testCluster) {
	t.Helper()
	setIdentityInLog(t, c, nil)
}

func setIdentityInLog(t *testing.T, c *testCluster, identity []byte) {
	t.Helper()
	wal, err := raftdisk.Open(raftdisk.Options{Dir: filepath.Join(c.dir, "n1", "raft", "log")})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(wal.Set([]byte("WeirIdentity"), identity), wal.Close()); err != nil {
		t.Fatal(err)
	}
}
