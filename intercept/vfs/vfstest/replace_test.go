package vfstest

import (
	"bytes"
	"errors"
	"syscall"
	"testing"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs"
)

// replace calls durable.Put with content that spans several sectors.
func replace(m *Mem, content byte) error {
	f, err := durable.Put(vfs.FS(m), "/d/f", "/d/f.new", func(f vfs.File) error {
		_, err := f.WriteAt(bytes.Repeat([]byte{content}, 5*SectorBytes), 0)
		return err
	})
	if err != nil {
		return err
	}
	return f.Close()
}

// Whichever operation fails, by an error or a power loss, the file has the complete old or new
// content after a power loss. Once Put has returned, it has the new content.
func TestPutAtEveryOperation(t *testing.T) {
	for _, fault := range []error{ErrPowerLost, syscall.EIO} {
		for seed := range uint64(30) {
			for k, fired := 1, true; fired; k++ {
				m := NewMem(seed)
				must(t, replace(m, 1))

				k, first := k, m.Ops()
				fired = false
				m.SetHook(func(op Op) error {
					if op.Number != first+k {
						return nil
					}
					fired = true
					return fault
				})

				err := replace(m, 2)
				if !errors.Is(err, fault) && fired && err != nil {
					t.Fatalf("operation %d fails: %v, want %v", k, err, fault)
				}

				after := m.AfterPowerLoss()
				f, openErr := after.Open("/d/f")
				if openErr != nil {
					t.Fatalf("seed %d, %v at operation %d: %v", seed, fault, k, openErr)
				}

				p := make([]byte, 5*SectorBytes)
				_, readErr := f.ReadAt(p, 0)
				isNew := bytes.Equal(p, bytes.Repeat([]byte{2}, len(p)))
				if readErr != nil || !isNew && !bytes.Equal(p, bytes.Repeat([]byte{1}, len(p))) {
					t.Fatalf("seed %d, %v at operation %d: neither old nor new, %v", seed, fault, k, readErr)
				}
				if err == nil && !isNew {
					t.Fatalf("seed %d: replaced, and the old content is back", seed)
				}

				must(t, replace(after, 3))
			}
		}
	}
}
