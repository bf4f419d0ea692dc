package system

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
)

var releasedServerDisks = []string{"vda", "nvme0n1"}

// TestUpgradeProtectedServer protects a server with the newest release, which keeps its recovery
// points in a bucket. It upgrades the gateway first, and then the agent.
//
//weir:heavy
func TestUpgradeProtectedServer(t *testing.T) {
	old, bucket := releasetest.Binary(t), buckettest.StartServer(t)
	spec := bucketUpSpec(t, bucket)
	spec.Binary = old
	r := newServerRig(t, guest.Default, spec, "1s")
	r.files["usr/bin/weir"], r.files["usr/bin/weir.new"] = old, weirBinary
	r.boot()
	r.sh(r.enroll + "\n" + startAgent)
	r.awaitWrites("the first copy", 0)
	r.sh("echo released | tee /mnt/vda1/note /mnt/nvme0n1/note; umount /mnt/vda1 /mnt/nvme0n1")
	r.sameAsDisks(releasedServerDisks...)
	r.weir("snapshot", "create", "db-vda@released")
	(&cluster{nodes: map[string]*harness.Daemon{"up": r.gateway}}).waitInBucket(t, r.ctx)
	r.must(r.gateway.Stop())
	releasetest.Store(t, "server", r.dir, "vda", "nvme0n1", "-C", filepath.Dir(spec.Data), "data")
	releasetest.Store(t, "bucket", bucket.Folder(), ".")

	r.gateway.Binary = weirBinary
	r.gateway = start(t, r.ctx, r.gateway.Spec)
	r.sh("mount /dev/vda1 /mnt/vda1; mount /dev/nvme0n1 /mnt/nvme0n1")
	r.startWriter()
	r.awaitPoint("the upgrade of the gateway")
	r.sh(killAgent + "mv /usr/bin/weir.new /usr/bin/weir\n" + startAgent)
	r.awaitPoint("the upgrade of the agent")
	r.sh(killWriter + "umount /mnt/vda1 /mnt/nvme0n1")
	r.sameAsDisks(releasedServerDisks...)
}

// TestReleasedServerAndBucket opens the data directory and the bucket that
// TestUpgradeProtectedServer has stored, and compares them with the server's disks.
//
//weir:extra
func TestReleasedServerAndBucket(t *testing.T) {
	for _, release := range releasetest.Since("0.3.0") {
		t.Run(release.Version, func(t *testing.T) {
			ctx, bucket := testContext(t, 5*time.Minute), buckettest.StartServer(t)
			spec := bucketUpSpec(t, bucket)
			dir := filepath.Dir(spec.Data)
			releasetest.Unpack(t, release.Version, "server", dir)
			releasetest.Unpack(t, release.Version, "bucket", bucket.Folder())
			d := start(t, ctx, spec)
			wants(t, weir(t, ctx, d, "protect", "show", "db"), "db-vda", "db-nvme0n1")

			for _, disk := range releasedServerDisks {
				source, exported := filepath.Join(dir, disk), filepath.Join(dir, disk+".exported")
				weir(t, ctx, d, "snapshot", "export", "db-"+disk+"@released", exported)
				run(t, ctx, "cmp", source, exported)
			}

			weir(t, ctx, d, "scrub")
			if tokens, err := d.Client.Tokens(ctx); err != nil || len(tokens) != 1 {
				t.Errorf("want the agent's token, got %+v, %v", tokens, err)
			}
		})
	}
}

// bucketUpSpec describes `weir up` with a small log and a bucket.
func bucketUpSpec(t *testing.T, bucket *buckettest.Server) harness.Spec {
	return upSpec(t, "--config", bucketSettings(t, bucket), "--log-budget", "32M", "--epoch-bytes", "8M")
}
