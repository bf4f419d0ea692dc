package system

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	nbd "github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/testenv"
)

// TestCutoverIsKilled kills the gateway, and the provider with the standby disk, at each step of a
// cutover. Before the fence, the source resumes with all its data; after it, repeating the command
// finishes the cutover. The disk holds all acknowledged writes, and at most one side accepts
// writes.
//
//weir:full-only
func TestCutoverIsKilled(t *testing.T) {
	ctx := testContext(t, 8*time.Minute)
	k := &killed{site: startSite(t, ctx, "--volume", "v:64M"), top: t, ctx: ctx, content: make([]byte, 8<<20)}
	for _, step := range []string{"drain", "quiesce", "hold", "commit", "verify", "fence", "promote", "start"} {
		for _, who := range []string{"gateway", "provider"} {
			if step == "start" && who == "provider" { // the provider has no part in this step
				continue
			}
			if !t.Run(who+" at "+step, func(t *testing.T) {
				k.t = t
				k.kill(step, who)
			}) {
				return
			}
		}
	}
}

type killed struct {
	*site
	top     *testing.T // daemons run until this test ends
	t       *testing.T // the current step's subtest
	ctx     context.Context
	content []byte // acknowledged content at the start of the volume
	round   int
	disk    string
}

// kill starts a migration, kills a process at the given cutover step, and completes the migration.
func (k *killed) kill(step, who string) {
	t, ctx := k.t, k.ctx
	k.round++
	k.disk = filepath.Join(k.dir, fmt.Sprintf("disk-%d.img", k.round))
	weir(t, ctx, k.gateway, "disk", "add", "v", "raw", k.disk, "--node", "p1")
	waitDisks(t, ctx, k.gateway, "v")
	weir(t, ctx, k.gateway, "migrate", "start")
	k.write(0)
	k.cutUntil(step, who)
	m := k.migration()
	t.Logf("after the end of the %s it is %s: %+v %s", who, m.State, m.Steps, m.Error)

	switch m.State {
	case "following": // rolled back
		k.holds()
		k.write(1)
		if step == "promote" || step == "start" { // the fence step may roll back until its intent is recorded
			t.Errorf("a cutover that was behind its point of no return was undone at %s", step)
		}
	case "fenced", "done":
		refusesWrites(t, k.gateway)
	default:
		t.Fatalf("the migration is %s", m.State)
	}

	if m.State != "done" {
		if err := json.Unmarshal([]byte(weir(t, ctx, k.gateway, "migrate", "cutover", "--json")), &m); err != nil {
			t.Fatal(err)
		}
	}

	if m.State != "done" || m.Downtime <= 0 || len(m.Steps) != 8 {
		t.Errorf("in the end it is %+v", m)
	}

	refusesWrites(t, k.gateway)
	p, err := os.ReadFile(k.disk)
	if err != nil || len(p) != 64<<20 || string(p[:len(k.content)]) != string(k.content) {
		t.Errorf("the disk does not hold what was acknowledged (%d bytes, %v)", len(p), err)
	}
	if out := weir(t, ctx, k.gateway, "disk", "list"); strings.Contains(out, k.disk) {
		t.Errorf("the disk follows still: %s", out)
	}

	weir(t, ctx, k.gateway, "group", "takeover", "main") // move the group back for the next round
	k.holds()
}

// cutUntil starts a cutover and kills the process when the step is reported. It returns when all
// processes are running again.
func (k *killed) cutUntil(step, who string) {
	t, ctx := k.t, k.ctx
	victim := k.gateway
	if who == "provider" {
		victim = k.provider
	}

	c, err := client.New(client.Options{Address: k.gateway.Addresses.Admin, Data: k.gateway.Data})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	ended := make(chan error, 1)
	asking, cancel := context.WithCancel(ctx)
	defer cancel()

	at := make(chan struct{})
	go func() {
		told := false
		_, err := c.Cutover(asking, "main", func(p api.Progress) {
			if p.What == step && !told {
				told = true
				close(at)
			}
		})
		ended <- err
	}()

	select {
	case <-at:
	case err := <-ended:
		t.Fatalf("the cutover ended without a word of %s: %v", step, err)
	}

	if err := victim.Kill(); err != nil {
		t.Fatal(err)
	}

	next := restarted(k.top, ctx, victim)
	if who == "gateway" {
		<-ended
		k.gateway = next
		return
	}

	k.provider = next
	t.Logf("with the provider back the cutover ends with %v", <-ended)
}

func (k *killed) migration() (m api.Migration) {
	k.t.Helper()
	if err := json.Unmarshal([]byte(weir(k.t, k.ctx, k.gateway, "migrate", "status", "--json")), &m); err != nil {
		k.t.Fatal(err)
	}
	return m
}

// write changes every hundredth block.
func (k *killed) write(half int) {
	k.t.Helper()
	c := k.attach()
	defer func() { _ = c.Close() }()
	for off := k.round + half*50; off < len(k.content)/4096; off += 100 {
		p := k.content[off*4096 : (off+1)*4096]
		binary.LittleEndian.PutUint64(p, uint64(k.round*2+half))
		if err := c.WriteAt(p, int64(off)*4096, false); err != nil {
			k.t.Fatalf("write %d: %v", off, err)
		}
	}
}

// holds checks that the source has all acknowledged writes.
func (k *killed) holds() {
	k.t.Helper()
	c := k.attach()
	defer func() { _ = c.Close() }()

	p := make([]byte, len(k.content))
	for off := 0; off < len(p); off += 1 << 20 {
		if err := c.ReadAt(p[off:off+1<<20], int64(off)); err != nil {
			k.t.Fatal(err)
		}
	}

	if string(p) != string(k.content) {
		k.t.Fatal("the source does not hold what it had acknowledged")
	}
}

func (k *killed) attach() (c *nbd.Client) {
	k.t.Helper()
	testenv.Eventually(k.t, "the source can be attached", func() (err error) {
		c, err = nbd.Dial(k.gateway.Addresses.NBD, "v")
		return err
	})
	return c
}
