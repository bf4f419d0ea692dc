package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/target/crc32c"
)

// With the header files, damage to a segment of a closed log costs only payloads, also at the next
// start.
func TestHeadersOutliveTheirSegment(t *testing.T) {
	for name, damage := range map[string]func(m *vfstest.Mem, file string) error{
		"deleted":        func(m *vfstest.Mem, file string) error { return m.Remove(file) },
		"segment header": func(m *vfstest.Mem, file string) error { return m.Corrupt(file, offHdrVersion, 2) },
		"record header":  func(m *vfstest.Mem, file string) error { return m.Corrupt(file, PageBytes+offOff, 1) },
	} {
		for victim := range 3 {
			f := newFixture(t)
			var files []string
			var batches []*Batch
			var want []byte
			for id := byte(1); len(files) < 3; id++ {
				b := f.mustAppend(id, 9000)
				files, batches, want = slices.Compact(append(files, b.seg.name)), append(batches, b), append(want, id)
			}

			f.sync()
			f.log.mu.Lock()
			f.log.mu.headers.add(f.log.mu.cur, f.log.mu.off, &Record{Kind: kindClosed, Seq: f.log.Synced()})
			f.log.mu.Unlock()

			f.log.CopyHeaders()
			f.start.Synced = f.log.Synced()
			m := f.fs.AfterKill()
			if err := damage(m, files[victim]); err != nil {
				t.Fatal(err)
			}

			for range 2 {
				list, found, err := f.recover(m)
				if err != nil || !bytes.Equal(ids(list), want) || !slices.Equal(found.Patched, files[victim:victim+1]) {
					t.Fatalf("%s of segment %d: recovered %v, patched %v, %v", name, victim, ids(list), found.Patched, err)
				}

				for i, b := range batches {
					p := make([]byte, 9000)
					err := f.log.ReadPayload(p, b.Records[0].Pos, 9000, 0)
					if lost := name == "deleted" && b.seg.name == files[victim]; lost != IsDamage(err) || !lost && !bytes.Equal(p, payload(want[i], 9000)) {
						t.Fatalf("%s of segment %d: write %d: %v", name, victim, want[i], err)
					}
				}

				m = m.AfterKill()
			}
		}
	}
}

// An accepted loss never takes back records that the provider may have.
func TestLogDoesNotEndBeforePublished(t *testing.T) {
	f := newFixture(t)
	first := f.mustAppend(1, 100)
	f.sync()
	f.mustAppend(2, 100)

	for _, published := range []ident.Seq{0, first.Last()} {
		m := f.fs.AfterKill()
		if err := m.Corrupt(first.seg.name, PageBytes+offOff, 1); err != nil {
			t.Fatal(err)
		}
		opt := f.options()
		opt.FS, opt.AcceptLoss, opt.Published = m, true, published
		log, found, err := Recover(opt, f.start, func(*Record) error { return nil })
		if published == 0 && (err != nil || found.Truncated != first.seg.name || log.Abandon() != nil) ||
			published > 0 && (!errors.As(err, new(*DamageError)) || errors.Is(err, ErrEndLost)) {
			t.Errorf("published up to %d: %+v, %v", published, found, err)
		}
	}
}

func FuzzHeaderFile(f *testing.F) {
	s := &segment{Header: Header{Number: 1}}
	var pending pendingHeaders
	pending.add(s, PageBytes, &Record{Kind: KindWrite, Seq: 1, Len: 3, Payload: []byte("abc")})
	pending.add(s, 2*PageBytes, &Record{Kind: KindSeal, Seq: 2, Payload: []byte("name")})
	f.Add(pending[0].encode())

	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) >= chunkHeaderBytes {
			b = slices.Clone(b)
			binary.LittleEndian.PutUint32(b[offChunkCRC:], crc32c.SumBlanked(b, offChunkCRC))
		}
		h := decodeHeaderFile(b, s.Group, s.Number)
		for _, entry := range h.entries {
			if r, off, ok := h.record(entrySeq(entry), testSegment); ok && off+RecordBytes(int64(len(r.Payload))) > testSegment {
				t.Errorf("record %d lies outside the segment", r.Seq)
			}
		}
	})
}
