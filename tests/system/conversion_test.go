package system

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/leaf/leaftest"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/testenv"
)

// checkpointsIn returns the checkpoint of each group of a daemon, which may be running.
func checkpointsIn(t *testing.T, data string) (states []checkpoint.State) {
	t.Helper()
	groups, _ := filepath.Glob(filepath.Join(data, "groups", "*", checkpoint.FileName)) // the pattern is valid
	for _, name := range groups {
		store, state, err := checkpoint.Open(vfs.OS{}, filepath.Dir(name))
		if err != nil {
			t.Fatal(err)
		}
		if err := store.Close(); err != nil {
			t.Fatal(err)
		}
		states = append(states, state)
	}
	return states
}

func allVolumes(s checkpoint.State, is func(checkpoint.Hashing) bool) bool {
	return !slices.ContainsFunc(s.Volumes, func(v checkpoint.Volume) bool { return !is(s.Hashings.Of(v.Number)) })
}

func isKeyed(h checkpoint.Hashing) bool { return h.Scheme.Keyed() }

func awaitConversion(t *testing.T, data string) {
	t.Helper()
	testenv.Until(t, "all volumes have only keyed leaves", func() bool {
		states := checkpointsIn(t, data)
		return len(states) > 0 && !slices.ContainsFunc(states, func(s checkpoint.State) bool {
			return !allVolumes(s, func(h checkpoint.Hashing) bool { return isKeyed(h) && h.Stale.Empty() })
		})
	})
}

// TestReleasedDataIsConverted converts the data directory of every release, which the package
// appliance keeps. The daemon is killed as soon as each step has left its trace.
//
//weir:extra
//weir:no-race
func TestReleasedDataIsConverted(t *testing.T) {
	testenv.Need(t, "tar", "zstd", "nbdcopy")
	const one, two = "48f16a2ff74e42c1", "2fe40b920a7ad549"
	steps := []func(checkpoint.State) bool{
		func(s checkpoint.State) bool { return !s.Hashings.Key().IsZero() },
		func(s checkpoint.State) bool { return s.Sent != nil || allVolumes(s, isKeyed) },
		func(s checkpoint.State) bool { return allVolumes(s, isKeyed) },
	}

	for _, release := range harness.Releases() {
		t.Run(release.Version, func(t *testing.T) {
			ctx, dir := testContext(t, 5*time.Minute), t.TempDir()
			key, settings, disk := filepath.Join(dir, "key"), filepath.Join(dir, "weir.yaml"), filepath.Join(dir, "v.raw")
			spec := upSpec(t, "--config", settings)
			if err := errors.Join(os.Mkdir(spec.Data, 0o700), os.WriteFile(key, []byte(strings.Repeat("5", 64)), 0o600),
				os.WriteFile(settings, []byte("encryption: {key_file: "+key+"}"), 0o600)); err != nil {
				t.Fatal(err)
			}
			run(t, ctx, "tar", "--zstd", "-xf", "../../appliance/testdata/old/"+release.Version+".tar.zst", "-C", spec.Data)

			for _, reached := range steps {
				d, err := spec.Launch()
				if err != nil {
					t.Fatal(err)
				}
				for ctx.Err() == nil && d.Alive() && !slices.ContainsFunc(checkpointsIn(t, spec.Data), reached) {
					time.Sleep(time.Millisecond)
				}
				if !d.Alive() || errors.Join(d.Kill(), ctx.Err()) != nil {
					t.Fatalf("the conversion did not reach its next step:\n%s", d.LogTail())
				}
			}

			d := start(t, ctx, spec)
			awaitConversion(t, spec.Data)
			weir(t, ctx, d, "disk", "add", "v", "raw", disk)
			waitDisks(t, ctx, d, "v")
			checkHash(t, disk, two)
			sameAsVolume(t, d, "v", disk)
			checkPoints(t, d, map[string]string{"v@one": one, "v@two": two, "v@latest": two})
			verified(t, ctx, d)
			weir(t, ctx, d, "scrub")

			weir(t, ctx, d, "restore", "v", "--at", "one", "--yes")
			waitDisks(t, ctx, d, "v")
			checkHash(t, disk, one)
			sameAsVolume(t, d, "v", disk)
		})
	}
}

// TestUpgradeCreatesTheLeafKey upgrades a cluster of the newest release that lacks its leaf key. The
// volume is converted, and a revert to an unkeyed point is not deceived by colliding blocks.
//
//weir:extra
//weir:no-race
func TestUpgradeCreatesTheLeafKey(t *testing.T) {
	ctx, disk := testContext(t, 50*time.Minute), filepath.Join(t.TempDir(), "v.raw")
	first, second := leaftest.Colliding(t)
	spec := upSpec(t, "--volume", "v:4M")
	spec.Binary, spec.Env = releasetest.Binary(t), []string{releasetest.WithoutLeafKey}
	d := start(t, ctx, spec)

	weirOf := func(args ...string) {
		run(t, ctx, append(append([]string{spec.Binary}, args...), "--data", spec.Data)...)
	}
	write := func(block []byte, snapshot string) {
		c := dialNBD(t, d, "v")
		if err := errors.Join(c.WriteAt(block, leaf.BlockSize, true), c.Close()); err != nil {
			t.Fatal(err)
		}
		weirOf("snapshot", "create", "v@"+snapshot)
		weirOf("wait", "v")
	}
	diskHas := func(block []byte) bool {
		content, err := os.ReadFile(disk)
		return err == nil && len(content) > leaf.BlockSize && bytes.HasPrefix(content[leaf.BlockSize:], block)
	}

	weirOf("disk", "add", "v", "raw", disk)
	write(first, "first")
	write(second, "second")
	if err := d.Stop(); err != nil || !checkpointsIn(t, spec.Data)[0].Hashings.Key().IsZero() {
		t.Fatalf("the release did not stop without a leaf key: %v", err)
	}

	spec.Binary = weirBinary
	d = start(t, ctx, spec)
	awaitConversion(t, spec.Data)
	verified(t, ctx, d)

	for _, step := range []struct {
		snapshot string
		block    []byte
	}{{"first", first}, {"second", second}} {
		weirOf("restore", "v", "--at", step.snapshot, "--yes")
		weirOf("wait", "v")
		if sameAsVolume(t, d, "v", disk); !diskHas(step.block) {
			t.Errorf("the revert to the %s snapshot has left the other block", step.snapshot)
		}
	}
}
