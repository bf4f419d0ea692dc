package system

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestRecoverFromBucket loses all data of the only provider node except its certificates, which are
// stored elsewhere. Recovery from the bucket is killed repeatedly at random times and then allowed
// to finish. The gateway must resume, a snapshot must read back correctly, and new writes must
// commit. Then the index is rebuilt while the daemon runs.
//
//weir:full-only
func TestRecoverFromBucket(t *testing.T) {
	s := buckettest.StartServer(t)
	ctx := testContext(t, 6*time.Minute)
	p := startPair(t, ctx)
	node := p.nodes["p1"]
	settings := bucketSettings(t, s)

	if err := node.Stop(); err != nil {
		t.Fatal(err)
	}

	spec := node.Spec
	spec.Args = append(spec.Args, "--config", settings)
	p.nodes["p1"] = start(t, ctx, spec)

	gateway, volume, content := p.gateways["gw1"], crashVolumes[0], pattern(77, 4<<20)
	conn := dialNBD(t, gateway, volume)
	write := func(off int64) {
		t.Helper()
		if err := conn.WriteAt(content, off, false); err != nil {
			t.Fatal(err)
		}
		if err := conn.Flush(); err != nil {
			t.Fatal(err)
		}
		weir(t, ctx, gateway, "wait", volume)
	}

	write(8 << 20)
	setCPUs(t, ctx, gateway, 3)
	weir(t, ctx, gateway, "snapshot", "create", volume+"@kept")
	setCPUs(t, ctx, gateway, 5)
	write(1 << 20)

	testenv.Eventually(t, "the bucket tells of all points", func() error {
		b, err := bucketOf(ctx, p.nodes["p1"])
		if err == nil && (b.UntoldGroups > 0 || b.WaitingBytes > 0 || b.Objects == 0) {
			err = fmt.Errorf("%+v", b)
		}
		return err
	})

	if err := p.nodes["p1"].Kill(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(spec.Data); err != nil {
		t.Fatal(err)
	}

	again := []string{weirBinary, "provider", "recover", "--data", spec.Data, "--config", settings, "--certs", filepath.Join(p.dir, "certs", "p1"), "--force"}
	for range 12 {
		killSoon(t, ctx, time.Duration(testenv.Rand(t).IntN(700))*time.Millisecond, again)
	}

	t.Log(run(t, ctx, again...))
	p.nodes["p1"] = start(t, ctx, spec)
	wantCPUs(t, ctx, p.nodes["p1"], 3, "--point", "kept")
	wantCPUs(t, ctx, p.nodes["p1"], 5)
	write(16 << 20)

	got := make([]byte, len(content))
	point := dialNBD(t, gateway, volume+"@kept")
	if err := point.ReadAt(got, 8<<20); err != nil || !bytes.Equal(got, content) {
		t.Errorf("the snapshot reads as something else: %v", err)
	}

	before := filepath.Join(spec.Data, "provider", "replica", "index.before")
	for _, name := range []string{before, filepath.Join(filepath.Dir(before), "store.before")} {
		if err := os.RemoveAll(name); err != nil {
			t.Fatal(err)
		}
	}

	run(t, ctx, weirBinary, "provider", "index", "rebuild", "--data", spec.Data)
	testenv.Eventually(t, "the index is being rebuilt", func() error {
		if _, err := os.Stat(before); err != nil {
			return err
		}
		_, err := bucketOf(ctx, p.nodes["p1"])
		return err
	})

	write(20 << 20)
	verified(t, ctx, gateway)
}

// killSoon runs a command and kills it after a time, unless it has ended.
func killSoon(t *testing.T, ctx context.Context, after time.Duration, args []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, after)
	defer cancel()
	err := exec.CommandContext(ctx, args[0], args[1:]...).Run()
	t.Logf("after %v: %v", after, err)
}
