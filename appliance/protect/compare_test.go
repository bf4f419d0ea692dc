package protect

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// memoryTarget holds the copy of one disk. It has only the methods that a Disk calls.
type memoryTarget struct {
	Target
	mu      sync.Mutex
	content []byte
	written int
}

func (m *memoryTarget) RoundHashes(_ context.Context, _ api.RoundDiskName, off, n int64) (hashes []uint64, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for chunk := range slices.Chunk(m.content[off:off+n], ChunkBytes) {
		hashes = append(hashes, ChunkHash(leaf.Scheme{}, 0, chunk))
	}
	return api.EncodeRoundHashes(hashes).Decode(chunks(n)), nil
}

func (m *memoryTarget) WriteRound(_ context.Context, _ api.RoundDiskName, p []byte, off int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.written += copy(m.content[off:], p)
	return nil
}

func (m *memoryTarget) ZeroRound(_ context.Context, _ api.RoundDiskName, off, n int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.content[off : off+n])
	return nil
}

func (m *memoryTarget) round() *Round {
	return NewRound(m, "web", api.Round{Disks: []api.RoundDisk{{SourceDisk: api.SourceDisk{Name: "vda", Size: int64(len(m.content))}}}})
}

// sparseDisk fails a read of its hole.
type sparseDisk struct {
	content []byte
	hole    target.Range
}

func (d sparseDisk) ReadAt(p []byte, off int64) (int, error) {
	if off < d.hole.End() && off+int64(len(p)) > d.hole.Off {
		return 0, errors.New("the hole was read")
	}
	return copy(p, d.content[off:]), nil
}

func (d sparseDisk) Data(_ context.Context, _, n int64) ([]target.Range, error) {
	return []target.Range{{Len: d.hole.Off}, {Off: d.hole.End(), Len: n - d.hole.End()}}, nil
}

func TestCompareSendsOnlyWhatDiffers(t *testing.T) {
	gateway := &memoryTarget{content: bytes.Repeat([]byte{1}, 3*pieceBytes+512)}
	src := sparseDisk{content: slices.Clone(gateway.content), hole: target.Range{Off: pieceBytes, Len: pieceBytes}}
	clear(src.content[src.hole.Off:src.hole.End()])
	clear(src.content[2*ChunkBytes : 3*ChunkBytes])
	src.content[ChunkBytes], src.content[len(src.content)-1] = 2, 2

	r := gateway.round()
	if err := r.Disks[0].Compare(t.Context(), src, "a reboot"); err != nil {
		t.Fatal(err)
	}

	var report api.ProtectorReport
	r.progress(&report)
	if size := int64(len(src.content)); !bytes.Equal(gateway.content, src.content) || gateway.written != ChunkBytes+512 ||
		report.Done != size || report.Total != size || report.Compare != "a reboot" {
		t.Errorf("equal: %v, after %d bytes were written; %+v", bytes.Equal(gateway.content, src.content), gateway.written, report)
	}
}

// A copy that has not read everything must fail, or its round would be sealed.
func TestIncompleteCopyFails(t *testing.T) {
	gateway := &memoryTarget{content: make([]byte, pieceBytes)}
	d, all := gateway.round().Disks[0], []target.Range{{Len: pieceBytes}}
	short, whole := bytes.NewReader(make([]byte, pieceBytes-1)), bytes.NewReader(make([]byte, pieceBytes))
	canceled, cancel := context.WithCancel(t.Context())
	cancel()

	for name, c := range map[string]struct{ got, want error }{
		"compare a short disk": {d.Compare(t.Context(), short, ""), io.EOF},
		"send a short disk":    {d.Send(t.Context(), short, all), io.EOF},
		"canceled compare":     {d.Compare(canceled, whole, ""), context.Canceled},
		"canceled send":        {d.Send(canceled, whole, all), context.Canceled},
	} {
		if !errors.Is(c.got, c.want) {
			t.Errorf("%s: %v, want %v", name, c.got, c.want)
		}
	}
}

// Protectors and gateways of different releases compare these hashes.
func TestChunkHash(t *testing.T) {
	short := bytes.Repeat([]byte("weir"), 1152)
	padded := append(slices.Clone(short), make([]byte, ChunkBytes-len(short))...)
	if got := ChunkHash(leaf.Scheme{}, 0, short); got != 0x2cf0b17a661c268a || got != ChunkHash(leaf.Scheme{}, 0, padded) || ChunkHash(leaf.Scheme{}, 0, make([]byte, ChunkBytes)) != 0 {
		t.Errorf("the hash is %#x, and with padding %#x", got, ChunkHash(leaf.Scheme{}, 0, padded))
	}
}
