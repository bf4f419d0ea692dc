package intercept

import (
	"encoding/binary"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/target/crc32c"
)

// A group in format version 1 keeps its shadows and its first syncs when it is converted, even if
// the power is lost meanwhile. The directories that the releases wrote are in appliance's
// TestOldData; they have neither.
//
//weir:race-soak-only
func TestUpgradeCutOffAtEveryOperation(t *testing.T) {
	for name, build := range map[string]func(*world){"first sync": buildFirstSync, "overflow": buildOverflow} {
		synctest.Test(t, func(t *testing.T) {
			old := newWorld(t)
			build(old)
			old.writeVersion1()

			for k, cut := firstOf(t, 6), true; cut; k = nextOf(t, k, 6) {
				w := old.clone(t)
				w.disk.SetHook(func(op vfstest.Op) error {
					if op.Number == k {
						return vfstest.ErrPowerLost
					}
					return nil
				})

				err := w.open()
				if cut = err != nil; !cut {
					_ = w.group.Close() // the power may be lost by now
				} else if !errors.Is(err, vfstest.ErrPowerLost) && w.disk.Ops() < k {
					t.Fatalf("%s: %v", name, err)
				}

				w.disk.Mem = w.disk.AfterPowerLoss()
				must(t, w.open())
				err = errors.Join(w.read(), w.replicate(), w.read())
				if repairs := w.group.TakeRepairs(); err != nil || len(repairs) > 0 {
					t.Errorf("%s, power lost at operation %d: %v; repairs: %v", name, k, err, repairs)
				}

				closeGroup(t, w.group)
			}
		})
	}
}

// writeVersion1 rewrites the checkpoint and the leaf tables of a stopped group as releases 0.1.0
// and 0.2.0 write them.
func (w *world) writeVersion1() {
	t, m, le := w.t, w.disk.Mem, binary.LittleEndian
	replace := func(path string, content []byte) {
		must(t, m.Remove(path))
		putImageAt(t, m, path, content)
	}

	store, s, err := checkpoint.Open(m, scenarioDir)
	must(t, err)
	must(t, errors.Join(store.Close(), m.Remove(filepath.Join(scenarioDir, checkpoint.BackupName))))
	s.Tables, s.Maps = nil, nil
	content := s.Encode()
	content = content[:len(content)-8] // without the counts of the two lists
	slot := append(make([]byte, checkpoint.HeaderBytes), content...)
	copy(slot, "WEIRCKPT\x01")
	le.PutUint64(slot[16:], s.Generation)
	le.PutUint64(slot[24:], uint64(len(content)))
	le.PutUint32(slot[12:], crc32c.SumBlanked(slot, 12))
	file := make([]byte, 2*checkpoint.SlotBytes)
	copy(file[s.Generation%2*checkpoint.SlotBytes:], slot)
	replace(filepath.Join(scenarioDir, checkpoint.FileName), file)

	for _, name := range mustList(t, m) {
		if path := filepath.Join(scenarioDir, name); strings.HasSuffix(name, leafSuffix) {
			replace(path, tableInVersion1(t, m, path))
		}
	}
}

func tableInVersion1(t *testing.T, m *vfstest.Mem, path string) []byte {
	const blocks = 2 * leaf.PageEntries
	f, err := m.Open(path)
	must(t, err)
	_, mark, err := leaf.Inspect(f)
	must(t, err)
	table, err := leaf.OpenTable(f, mark)
	must(t, err)
	b := make([]byte, leaf.TableHeaderBytes+blocks*leaf.EntryBytes)
	copy(b, "WEIRLEAF\x01")
	b[16] = byte(table.Default())
	binary.LittleEndian.PutUint32(b[12:], crc32c.SumBlanked(b[:leaf.TableHeaderBytes], 12))

	must(t, table.Scan(0, blocks, func(block int64, e leaf.Entry) bool {
		l, _ := e.Leaf()
		if l == 0 {
			l = ^l
		}
		binary.LittleEndian.PutUint64(b[leaf.TableHeaderBytes+block*leaf.EntryBytes:], uint64(l))
		return true
	}))

	return b
}
