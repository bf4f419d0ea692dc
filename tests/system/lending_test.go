package system

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// secondServer is the directory below GOROOT that TestSecondServer puts on its servers' disks.
// WEIR_TEST_TREE overrides it.
const secondServer = "src/cmd/compile"

// serverImage creates an ext4 image that holds a file unique to the server, followed by tree.
func serverImage(t *testing.T, ctx context.Context, path, tree, own, size string) {
	t.Helper()
	root := path + ".root"
	if err := os.MkdirAll(root, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(root, "0-host"), []byte(strings.Repeat(own, 30_000)), 0o644); err != nil {
		t.Fatal(err)
	}

	run(t, ctx, "cp", "-r", tree, filepath.Join(root, "usr"))
	run(t, ctx, "mkfs.ext4", "-q", "-d", root, path, size)
	if err := os.RemoveAll(root); err != nil {
		t.Fatal(err)
	}
}

// wireBytes returns a gateway's traffic in both directions. It waits for the counter to settle,
// because metrics may lag.
func wireBytes(t *testing.T, ctx context.Context, d *harness.Daemon) (n float64) {
	t.Helper()
	var since time.Time
	testenv.Eventually(t, "the counter rests", func() error {
		now, err := d.Metric(ctx, "weir_wire_bytes_total", nil)
		if err != nil || now != n || since.IsZero() {
			n, since = now, time.Now()
		}
		if time.Since(since) < time.Second {
			return fmt.Errorf("%.0f bytes, %v", now, err)
		}
		return nil
	})

	return n
}

// Two servers with the same files, on file systems of different sizes, replicate through separate
// gateways to one provider. The first sends all its content and the second little more than its
// unique data; the same holds when both get the same update. The second's standby disks equal its
// volume. With deduplication off, everything is sent.
//
//weir:full-only
func TestSecondServer(t *testing.T) {
	testenv.Need(t, "mkfs.ext4", "e2fsck")
	ctx := testContext(t, 5*time.Minute)
	tree := os.Getenv("WEIR_TEST_TREE")
	if tree == "" {
		tree = filepath.Join(strings.TrimSpace(run(t, ctx, "go", "env", "GOROOT")), secondServer)
	}

	size := [2]string{"192M", "224M"}
	if s := os.Getenv("WEIR_TEST_TREE_SIZE"); s != "" {
		size = [2]string{s, s}
	}

	c := &cluster{nodes: map[string]*harness.Daemon{}, dir: t.TempDir()}
	names := []string{"web1", "web2", "web3"}
	certs := filepath.Join(c.dir, "certs")
	run(t, ctx, weirBinary, "cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", strings.Join(names, ","))
	addr := testenv.Address(t)
	start(t, ctx, c.spec("p1", []string{"provider", "--listen", addr, "--certs", filepath.Join(certs, "p1"), "--admin", "127.0.0.1:0", "--bootstrap"}))

	var lines bytes.Buffer
	for i := 0; lines.Len() < 4<<20; i++ {
		lines.WriteString(strings.Repeat(fmt.Sprintf("line %d of %x\n", i, uint32(i)*2654435761), 3))
	}

	update := lines.Bytes()[:4<<20]
	first, epoch := map[string]float64{}, map[string]float64{}
	var second *harness.Daemon
	for i, name := range names {
		image := filepath.Join(c.dir, name+".img")
		serverImage(t, ctx, image, tree, name, size[i%2])
		args := []string{"gateway", "--providers", addr, "--certs", filepath.Join(certs, name), "--nbd", "127.0.0.1:0", "--iscsi", "off", "--admin", "127.0.0.1:0"}
		if name == "web3" {
			args = append(args, "--lending", "off")
		}

		d := start(t, ctx, c.spec(name, args))
		sent := func() float64 { return wireBytes(t, ctx, d) }
		weir(t, ctx, d, "volume", "create", "v", "--adopt", image)

		testenv.Eventually(t, "the first sync is through", func() error {
			out, err := harness.Run(ctx, weirBinary, "volume", "show", "v", "--json", "--admin", d.Addresses.Admin)
			if err != nil || strings.Contains(out, "first_sync") {
				return fmt.Errorf("%v: %s", err, out)
			}
			return nil
		})

		weir(t, ctx, d, "wait", "v")
		first[name] = sent()

		nbd := dialNBD(t, d, "v")
		for at := 0; at < len(update); at += 1 << 20 {
			if err := nbd.WriteAt(update[at:at+1<<20], int64(100+i)<<20+int64(at), false); err != nil {
				t.Fatal(err)
			}
		}

		_ = nbd.Close()
		weir(t, ctx, d, "wait", "v")
		epoch[name] = sent() - first[name]
		t.Logf("%s: %.0f KiB over the wire at first, %.0f KiB for the update", name, first[name]/1024, epoch[name]/1024)

		if i == 1 {
			second = d
		}
	}

	if first["web2"] > first["web1"]/10 || first["web3"] < first["web1"]*3/4 {
		t.Errorf("bytes on the wire at first: %v", first)
	}
	if epoch["web2"] > epoch["web1"]/2 {
		t.Errorf("bytes on the wire for the update: %v", epoch)
	}

	disk := filepath.Join(c.dir, "disk.img")
	weir(t, ctx, second, "disk", "add", "v", "raw", disk, "--node", "p1")
	waitDisks(t, ctx, second, "v")
	sameAsVolume(t, second, "v", disk)
}
