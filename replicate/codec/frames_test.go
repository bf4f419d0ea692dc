package codec

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/replicate/pack"
)

// newContent returns an epoch of n bytes of text. If mixed is set, every second 4 MiB is
// incompressible.
func newContent(n int, mixed bool) []VolumeChange {
	rnd := rand.NewChaCha8([32]byte{1})
	b := make([]byte, 0, n)
	for len(b) < n {
		b = fmt.Appendf(b, "order %d of customer %d is paid\n", rnd.Uint64()>>40, rnd.Uint64()>>50)
	}

	for at := 4 << 20; mixed && at < n; at += 8 << 20 {
		_, _ = rnd.Read(b[at:min(n, at+4<<20)])
	}

	return []VolumeChange{{
		Volume:  volumeID(1),
		Size:    int64(n),
		Extents: []Extent{{Len: int64(n)}},
		New:     memView(b[:n]),
	}}
}

// Packs that are rebuilt after an interruption must equal those already sent, even with a different
// number of cores.
func TestWorkersChangeNothing(t *testing.T) {
	changes := newContent(20<<20, true)
	encode := func(workers int, refusal error) (Summary, []float64, error) {
		e := NewEncoder(Options{Sensitivity: Fast, Crew: Goroutines(workers)})
		e.pieceSize = 10 << 20
		var parts []float64
		sum, err := e.Encode(t.Context(), changes, func(pack.Pack) error { parts = append(parts, e.Progress()); return refusal })
		return sum, parts, err
	}

	want, parts, err := encode(1, nil)
	if err != nil || len(parts) != 2 || parts[0] < 0.4 || parts[0] > 0.9 || parts[1] != 1 {
		t.Fatalf("packs that end at %v of the epoch, %v", parts, err)
	}

	refusal := errors.New("refused")
	if _, _, err := encode(3, refusal); !errors.Is(err, refusal) {
		t.Errorf("a pack that is refused: %v", err)
	}
	if got, _, err := encode(3, nil); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("side by side: %+v, %v\nwant %+v", got, err, want)
	}
}

func TestCompressedFrameIsCompared(t *testing.T) {
	var f frameContent
	var check frameCheck
	f.cols[colData] = make([]byte, 1000)
	payload, _, _ := f.appendTo(nil, nil, FrameType, [numColumns]engine.Squeeze{colData: engine.SqueezeS2})
	if err := check.readsAs(payload, FrameType, &f); err != nil {
		t.Fatal(err)
	}
	f.cols[colData][500] = 1
	if check.readsAs(payload, FrameType, &f) == nil {
		t.Error("a frame that expands to other content passes")
	}
}

// BenchmarkWorkers packages 64 MiB of new text.
func BenchmarkWorkers(b *testing.B) {
	changes := newContent(64<<20, false)
	for _, workers := range []int{1, 2, 4} {
		b.Run(fmt.Sprint(workers), func(b *testing.B) {
			benchEpochs(b, NewEncoder(Options{Crew: Goroutines(workers)}), changes, changes[0].Size)
		})
	}
}
