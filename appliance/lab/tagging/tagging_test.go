package tagging

import (
	"bytes"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/appliance/lab/recording"
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
)

// Each epoch rewrites a table in long writes. Three of four blocks have a small change, which the
// thresholds cannot see.
func TestTrainAndEvaluate(t *testing.T) {
	const size, epochs = 256 << 10, 6
	dir, table, random := t.TempDir(), make([]byte, size), rand.NewChaCha8([32]byte{})
	if _, err := Train(t.Context(), engine.Shipped(), dir); err == nil {
		t.Error("a model was trained without recordings")
	}

	_, _ = random.Read(table) // never fails

	var list []recording.Epoch
	for range setupEpochs + epochs {
		for block := range size / 4096 {
			if block%4 != 0 {
				_, _ = random.Read(table[block*4096+100:][:50])
			}
		}
		list = append(list, recording.Epoch{{Off: 4096, Len: size}, {Off: 4096, Len: size, Data: bytes.Clone(table)}})
	}

	if err := os.WriteFile(filepath.Join(dir, "table"+suffix), recording.Encode(list), 0o600); err != nil {
		t.Fatal(err)
	}

	m, err := Train(t.Context(), engine.Shipped(), dir)
	if err != nil {
		t.Fatal(err)
	}

	v, err := Evaluate(t.Context(), m, dir)
	if err != nil {
		t.Fatal(err)
	}

	s := v.total()
	if s.Bytes != epochs*size || s.WrongThresholds != s.Bytes || s.Wrong != s.Bytes/4 || s.WrongBest != s.Wrong ||
		v.Confusion[classify.ZeroBlock][classify.SmallData] != s.Wrong || s.Errors[epochs-1] > 1.1 || v.Print(io.Discard) != nil {
		t.Errorf("%+v", v)
	}
}
