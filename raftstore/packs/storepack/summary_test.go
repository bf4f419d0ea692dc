package storepack

import (
	"bytes"
	"errors"
	"os"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The fixture was encoded from docs/dev/formats/store.md. Whichever part of it is cut off, Repair
// must produce it again.
func TestSummaryFormat(t *testing.T) {
	stored, err := os.ReadFile("testdata/summary-0.5.0/00000005.heads")
	if err != nil {
		t.Fatal(err)
	}

	head := Head{
		Volume: 7,
		Point:  9,
		Slots:  []SlotChange{{Slot: 3, Data: 4}},
		Blocks: []BlockHead{{Class: 1, Leaf: 0xabcd}},
	}

	want := Summary{
		Frames:     []FrameAt{{16, 100, head}},
		Records:    [][]byte{[]byte("record")},
		References: References{{Ref: Ref{5, 16, 100}, Head: head, Positions: []uint8{0}, Bytes: 50}},
	}

	for length := range len(stored) + 1 {
		s := &Summaries{fs: vfs.NewMem()}
		s.append(5, bytes.Clone(stored[:length]))
		repairErr := s.Repair(5, &want)
		file, _ := s.readFile(5)
		got, err := s.Read(5, nil)
		if err = errors.Join(repairErr, err); err != nil || !bytes.Equal(file, stored) || !reflect.DeepEqual(got, want) {
			t.Fatalf("with %d bytes: %x, %+v, %v", length, file, got, err)
		}
	}
}
