package xfs

import (
	"bytes"
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/target/crc32c"
)

// memory is a View.
type memory []byte

func (m memory) ReadAt(p []byte, off int64) error {
	clear(p)
	if off < int64(len(m)) {
		copy(p, m[off:])
	}
	return nil
}

// A small file system for tests: one group of 512 blocks of 4 KiB, its log from block 256 on.
const (
	testBlocks = 512
	testLog    = 256
	testRing   = 64 * 8 // sectors
)

func small() memory {
	m := make(memory, testBlocks*4096)
	copy(m, "XFSB")
	be := binary.BigEndian
	be.PutUint32(m[4:], 4096)
	be.PutUint64(m[8:], testBlocks)
	copy(m[32:], "weir's test uuid")
	be.PutUint64(m[48:], testLog)
	be.PutUint64(m[56:], 128)
	be.PutUint32(m[84:], testBlocks)
	be.PutUint32(m[88:], 1)
	be.PutUint32(m[96:], testRing/8)
	be.PutUint16(m[100:], 5)
	be.PutUint16(m[102:], 512)
	be.PutUint16(m[104:], 512)
	m[123], m[124] = 3, 9
	return m
}

// ring writes records to a log.
type ring struct {
	m     memory
	at    int64
	cycle uint32
	tail  uint64
}

// add writes a record and stamps its payload with the cycle number.
func (r *ring) add(payload []byte, ops uint32) {
	be := binary.BigEndian
	payload = append([]byte(nil), payload...)
	payload = append(payload, make([]byte, -len(payload)&(logSector-1))...)
	h := make([]byte, logSector)
	be.PutUint32(h, logMagic)
	be.PutUint32(h[4:], r.cycle)
	be.PutUint32(h[8:], 2)
	be.PutUint32(h[12:], uint32(len(payload)))
	be.PutUint64(h[16:], lsnAt(r.cycle, r.at))
	be.PutUint64(h[24:], r.tail)
	be.PutUint32(h[40:], ops)
	be.PutUint32(h[300:], linuxLittle)
	copy(h[304:], r.m[32:48])
	be.PutUint32(h[320:], 32<<10)

	for i := 0; i < len(payload)/logSector; i++ {
		copy(h[44+4*i:], payload[i*logSector:][:4])
		c := r.cycle
		if r.at+1+int64(i) >= testRing {
			c++
		}
		be.PutUint32(payload[i*logSector:], c)
	}

	sum := crc32c.Update(crc32c.Sum(h[:headerSums]), payload)
	binary.LittleEndian.PutUint32(h[32:], sum)

	for b := append(h, payload...); len(b) > 0; b = b[logSector:] {
		copy(r.m[testLog*4096+r.at*logSector:], b[:logSector])
		if r.at++; r.at == testRing {
			r.at, r.cycle = 0, r.cycle+1
		}
	}
}

// operation is an operation of transaction 7.
func operation(flags byte, b []byte) []byte {
	h := make([]byte, opHeader)
	binary.BigEndian.PutUint32(h, 7)
	binary.BigEndian.PutUint32(h[4:], uint32(len(b)))
	h[8], h[9] = opClient, flags
	return append(h, b...)
}

func transHead() []byte { return binary.LittleEndian.AppendUint32(nil, transMagic) }

// bufferItem changes pieces of 128 bytes of eight sectors; each of the pieces becomes a run of b.
func bufferItem(sector int64, flags uint16, pieces ...int) [][]byte {
	le := binary.LittleEndian
	h := make([]byte, bufferMap+4)
	le.PutUint16(h, itemBuffer)
	le.PutUint16(h[2:], uint16(1+len(pieces)))
	le.PutUint16(h[4:], flags)
	le.PutUint16(h[6:], 8)
	le.PutUint64(h[8:], uint64(sector))
	le.PutUint32(h[16:], 1)

	out := [][]byte{h}
	for _, p := range pieces {
		h[bufferMap+p/8] |= 1 << (p % 8)
		out = append(out, bytes.Repeat([]byte{byte('a' + p)}, bufferPiece))
	}

	return out
}

// transactionOf is the payload of a record with one transaction, and the number of its operations.
func transactionOf(items ...[][]byte) ([]byte, uint32) {
	out := append(operation(opStart, nil), operation(0, append(transHead(), make([]byte, 12)...))...)
	n := uint32(3)
	for _, x := range items {
		for _, r := range x {
			out, n = append(out, operation(0, r)...), n+1
		}
	}
	return append(out, operation(opCommit, nil)...), n
}

func replayed(t testing.TB, m memory) (fs.View, int) {
	t.Helper()
	f, err := Open(m, int64(len(m)))
	if err != nil || f == nil {
		t.Fatalf("no file system: %v", err)
	}
	v, told, err := f.Replayed()
	if err != nil {
		t.Fatal(err)
	}
	return v, told.Blocks
}

// TestReplay replays small logs that wrap around, are torn, cancel a buffer or split an item.
func TestReplay(t *testing.T) {
	const block = 40 * 8 // sector of the block that changes
	change := func(pieces ...int) func(*ring) {
		return func(r *ring) { r.add(transactionOf(bufferItem(block, 0, pieces...))) }
	}

	for _, c := range []struct {
		name string
		at   int64 // where the log begins
		log  []func(*ring)
		want string // one letter for each piece of the block
	}{
		{"one", 0, []func(*ring){change(1)}, ".b......"},
		{"two", 9, []func(*ring){change(1), change(3)}, ".b.d...."},
		{"over the end", testRing - 2, []func(*ring){change(1, 3), change(5)}, ".b.d.f.."},
		{"header at the end", testRing - 1, []func(*ring){change(1), change(5)}, ".b...f.."},
		{"torn", 0, []func(*ring){change(1), change(3), func(r *ring) { r.m[testLog*4096+4*logSector-1] ^= 1 }}, ".b......"},
		{"without a commit", 0, []func(*ring){change(1), func(r *ring) {
			b, n := transactionOf(bufferItem(block, 0, 4))
			r.add(b[:len(b)-opHeader], n-1)
		}}, ".b......"},
		{"freed and not used again", 0, []func(*ring){change(1), func(r *ring) {
			r.add(transactionOf(bufferItem(block, bufferCancelled)))
		}}, "........"},
		{"freed and used again", 0, []func(*ring){change(1), func(r *ring) {
			r.add(transactionOf(bufferItem(block, bufferCancelled)))
		}, change(2)}, "..c....."},
		{"in two records", 0, []func(*ring){func(r *ring) {
			x := bufferItem(block, 0, 2)
			head := operation(0, append(transHead(), make([]byte, 12)...))
			first := append(append(operation(opStart, nil), head...), operation(0, x[0])...)
			r.add(append(first, operation(opContinue, x[1][:40])...), 4)
			r.add(append(operation(opContinued|opEnd, x[1][40:]), operation(opCommit, nil)...), 2)
		}}, "..c....."},
		{"its header in two records", 0, []func(*ring){func(r *ring) {
			x := bufferItem(block, 0, 2)
			r.add(append(operation(opStart, nil), operation(opContinue, append(transHead(), 1, 2))...), 2)
			second := append(operation(opContinued|opEnd, make([]byte, 10)), operation(0, x[0])...)
			r.add(append(append(second, operation(0, x[1])...), operation(opCommit, nil)...), 4)
		}}, "..c....."},
		{"unmounted", 0, []func(*ring){change(1), func(r *ring) { r.add(operation(opUnmount, make([]byte, 8)), 1) }}, "........"},
		{"beyond the file system", 0, []func(*ring){func(r *ring) {
			r.add(transactionOf(bufferItem(testBlocks*8-4, 0, 1), bufferItem(-8, 0, 1), bufferItem(testLog*8, 0, 1)))
		}}, "........"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := small()
			for i := range 4096 {
				m[block*logSector+i] = '.'
			}

			r := &ring{m: m, at: c.at, cycle: 3, tail: lsnAt(3, c.at)}
			for i := range int64(testRing) { // the rounds before
				cycle := uint32(3)
				if i >= c.at {
					cycle = 2
				}
				binary.BigEndian.PutUint32(m[testLog*4096+i*logSector:], cycle)
			}

			for _, do := range c.log {
				do(r)
			}

			view, _ := replayed(t, m)
			b := make([]byte, 4096)
			if err := view.ReadAt(b, block*logSector); err != nil {
				t.Fatal(err)
			}

			got := ""
			for i := range 8 {
				got += string(b[i*bufferPiece])
			}

			if got != c.want {
				t.Errorf("the block is %s, want %s", got, c.want)
			}
		})
	}
}

// TestReplayIsBounded replays one transaction that exceeds the overlay's memory limit.
func TestReplayIsBounded(t *testing.T) {
	const blocks = 1 << 22
	m, be, le := small(), binary.BigEndian, binary.LittleEndian
	be.PutUint64(m[8:], blocks)
	be.PutUint32(m[84:], blocks)
	m[124] = 22
	r := &ring{m: m, cycle: 3, tail: lsnAt(3, 0)}

	for i := range int64(testRing) {
		be.PutUint32(m[testLog*4096+i*logSector:], 2)
	}

	payload, n := append(operation(opStart, nil), operation(0, append(transHead(), make([]byte, 12)...))...), uint32(2)
	for i := range int64(5000) {
		x := bufferItem(1<<20+i*bufferSectors, 0)[0]
		le.PutUint16(x[6:], bufferSectors)
		if payload, n = append(payload, operation(0, x)...), n+1; n == 400 {
			r.add(payload, n)
			payload, n = nil, 0
		}
	}

	r.add(append(payload, operation(opCommit, nil)...), n+1)
	f, err := Open(m, blocks*4096)
	if err != nil || f == nil {
		t.Fatalf("no file system: %v", err)
	}

	_, told, err := f.Replayed()
	if err != nil || int64(told.Blocks)*logSector > overlayBytesMax || told.Cut == "" {
		t.Errorf("%d MiB lie over the file system, cut short %q, %v", told.Blocks*logSector>>20, told.Cut, err)
	}
}

// TestReplayReadsNoMoreThan replays three changes of 4 KiB with read budgets from 0 to 12 KiB.
func TestReplayReadsNoMoreThan(t *testing.T) {
	m := small()
	f, err := Open(m, int64(len(m)))
	if err != nil || f == nil {
		t.Fatalf("no file system: %v", err)
	}

	for n := range int64(4) {
		x, p := &transaction{}, newReplay(f)
		for range 3 {
			x.items = append(x.items, item{bufferItem(320, 0, 1)})
		}
		p.left = n * 4096
		if more, err := p.commit(x); err != nil || more != (n == 3) || p.over.holds(320) != more || p.cut == more {
			t.Errorf("%d bytes may be read: replayed %t, %v", n*4096, more, err)
		}
	}
}

// TestDamagedTransaction checks that an endless transaction header is not accumulated.
func TestDamagedTransaction(t *testing.T) {
	x := &transaction{}
	for range 10_000 {
		x.add(make([]byte, 64), opContinued)
	}
	if !x.damaged || len(x.header) > 2*64 {
		t.Errorf("a header of %d bytes is held, damaged %t", len(x.header), x.damaged)
	}
}

// FuzzReplayed replays records with valid headers and arbitrary payloads.
func FuzzReplayed(f *testing.F) {
	for _, x := range [][][]byte{bufferItem(320, 0, 1, 2, 5), bufferItem(320, bufferCancelled), {
		append(binary.LittleEndian.AppendUint16([]byte{0x3b, 0x12}, 3), make([]byte, 52)...), inodeCore(), make([]byte, 32)}, {
		append(binary.LittleEndian.AppendUint16([]byte{0x3f, 0x12}, 1), make([]byte, 24)...)}} {
		b, n := transactionOf(x)
		f.Add(b, byte(n))
	}

	f.Fuzz(func(t *testing.T, b []byte, ops byte) {
		m := small()
		r := &ring{m: m, cycle: 3, tail: lsnAt(3, 0)}
		for ; len(b) > 16<<10; b = b[16<<10:] {
			r.add(b[:16<<10], uint32(ops))
		}

		r.add(b, uint32(ops))
		view, n := replayed(t, m)
		if n > testBlocks*8 {
			t.Fatalf("%d sectors", n)
		}

		again, err := Open(view, int64(len(m)))
		if err != nil || again == nil {
			return // its superblock was logged
		}
		if err := again.Inodes(func(*fs.Inode) bool { return true }); err != nil {
			t.Fatal(err)
		}
	})
}

// inodeCore returns an inode core in the format of the log.
func inodeCore() []byte {
	b := make([]byte, coreBytes)
	copy(b, "NI")
	b[4] = 3
	return b
}

var printed = regexp.MustCompile(`tail: (\d+) head: (\d+) state: <(\w+)>`)

// TestLogEnds compares where the log of a real file system begins and ends with what xfs_logprint
// says.
func TestLogEnds(t *testing.T) {
	path := fstest.Empty(t, 320<<20)
	fstest.Tool(t, "xfsprogs", "mkfs.xfs", "-q", "-f", "-l", "su=64k", path)
	dir, unmount := fstest.Mount(t, path, "xfs")

	check := func(state string) {
		t.Helper()
		copied := filepath.Join(t.TempDir(), "copy")
		if out, err := exec.Command("cp", "--sparse=always", path, copied).CombinedOutput(); err != nil {
			t.Fatalf("cp: %v: %s", err, out)
		}

		out := printed.FindStringSubmatch(fstest.Tool(t, "xfsprogs", "xfs_logprint", "-t", copied))
		if out == nil || out[3] != state {
			t.Fatalf("xfs_logprint says %q, want %s", out, state)
		}

		f, err := Open(fstest.Open(t, copied), 320<<20)
		if err != nil {
			t.Fatal(err)
		}

		span := f.fsSpan(f.logStart, f.logBlocks)
		tail, to, err := (&logRing{f: f, off: span.Off, sectors: span.Len / logSector}).live()
		if err != nil {
			t.Fatal(err)
		}

		if state == "CLEAN" {
			if tail != 0 {
				t.Errorf("a clean log is replayed from %d on", tail)
			}
			return
		}

		if got := []string{strconv.Itoa(int(uint32(tail))), strconv.Itoa(int(to))}; got[0] != out[1] || got[1] != out[2] {
			t.Errorf("from %s to %s, xfs_logprint says from %s to %s", got[0], got[1], out[1], out[2])
		}
	}

	name := filepath.Join(dir, strings.Repeat("n", 200))
	for range 3 {
		if err := os.WriteFile(name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		fstest.Tool(t, "coreutils", "sync", "-f", dir)
		if err := os.Remove(name); err != nil {
			t.Fatal(err)
		}
		fstest.Tool(t, "coreutils", "sync", "-f", dir)
		check("DIRTY")
	}

	unmount()
	check("CLEAN")
}
