package intercept

import (
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
)

// A scattered layer has scatteredRuns single blocks, spread evenly over scatteredSteps steps.
const scatteredRuns, scatteredSteps = 256, 64

func scatteredAt(i int) int64 { return int64(i) * scatteredSteps * destageStep / scatteredRuns }

// scatteredGroup returns a group with one scattered layer in its log. No host has flushed.
func scatteredGroup(t *testing.T, m *vfstest.Mem, budget int64) (*Group, *Volume) {
	t.Helper()
	g, err := Create(scenarioDir, Options{
		FS:           m,
		LogBudget:    budget,
		SegmentBytes: 256 << 10,
		foreground:   true,
		Cached:       func(ident.VolumeID) bool { return true },
	})
	if err != nil {
		t.Fatal(err)
	}

	v := mustCreateVolume(t, g, "v", scatteredSteps*destageStep)
	for i := range scatteredRuns {
		mustWrite(t, v, scatteredAt(i), fill(byte(1+i%255), leaf.BlockSize))
	}

	seal(t, g, "")
	return g, v
}

// kindOf returns the suffix of op's file. A newly created leaf table is still open under its
// temporary name.
func kindOf(op vfstest.Op) string { return filepath.Ext(strings.TrimSuffix(op.Path, newSuffix)) }

// Destaging limits how many writes to a base and to its leaf table it submits to the disk at once.
//
//weir:race-soak-only
func TestWhatDestagingPutsBeforeAFlush(t *testing.T) {
	const stride = 128 // the shortest, in such writes
	for _, c := range []struct {
		name            string
		flushes, due    bool
		budget          int64
		content, leaves int
	}{
		{"nobody flushes", false, false, 64 * mib, scatteredRuns, scatteredSteps},
		{"time to spare", true, false, 64 * mib, 2, 2},
		{"the next layer is due", true, true, 64 * mib, stride, stride * scatteredSteps / scatteredRuns},
		{"the log fills", true, false, 3 * mib, stride, stride * scatteredSteps / scatteredRuns},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := vfstest.NewMem(1)
				g, v := scatteredGroup(t, m, c.budget)
				if c.due {
					mustWrite(t, v, 0, fill(1, leaf.BlockSize))
					seal(t, g, "")
				}

				if c.flushes {
					if err := v.Flush(); err != nil {
						t.Fatal(err)
					}
				}

				waiting, most := map[string]int{}, map[string]int{}
				m.SetHook(func(op vfstest.Op) error {
					switch kind := kindOf(op); op.Name {
					case "write":
						waiting[kind]++
						most[kind] = max(most[kind], waiting[kind])
					case "sync", "writeback":
						waiting[kind] = 0
					}
					return nil
				})

				g.SetReplication(false)
				synctest.Wait()
				closeGroup(t, g)

				// A step can touch two pages of the leaf table, and a sync adds the index and the
				// header.
				if n := most[leafSuffix]; most[rawSuffix] != c.content || n < c.leaves || n > 2*c.leaves+2 {
					t.Errorf("%d writes of content and %d of leaves; want %d, and the leaves of %d steps", most[rawSuffix], most[leafSuffix], c.content, c.leaves)
				}
			})
		})
	}
}

// A failed write-back may have lost data, and the next sync would not report that. The group
// therefore fails, and the log keeps the layer.
//
//weir:race-soak-only
func TestFailedWritebackLosesNothing(t *testing.T) {
	for _, kind := range []string{rawSuffix, leafSuffix} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := vfstest.NewMem(1)
				g, v := scatteredGroup(t, m, 64*mib)
				if err := v.Flush(); err != nil {
					t.Fatal(err)
				}

				fault := error(syscall.EIO)
				m.SetHook(func(op vfstest.Op) (err error) {
					if op.Name == "writeback" && kindOf(op) == kind {
						err, fault = fault, nil
					}
					return err
				})

				g.SetReplication(false)
				synctest.Wait()
				if err := g.log.Err(); !errors.Is(err, syscall.EIO) {
					t.Errorf("the group continues: %v", err)
				}

				_ = g.Close() // it tells of the failure again
				g, err := Open(scenarioDir, Options{FS: m.AfterPowerLoss()})
				if err != nil {
					t.Fatal(err)
				}
				defer closeGroup(t, g)

				for i := range scatteredRuns {
					expect(t, "volume", volume(t, g, "v"), scatteredAt(i), fill(byte(1+i%255), leaf.BlockSize))
				}
			})
		})
	}
}
