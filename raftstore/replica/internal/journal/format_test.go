package journal

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
)

// The fixture is a segment with one point, laid out from docs/dev/formats/journal.md without this
// package. Its payloads are plain words.
func TestFormatOf070(t *testing.T) {
	index, indexErr := os.ReadFile("testdata/0.7.0.index")
	data, dataErr := os.ReadFile("testdata/0.7.0.data")
	if err := errors.Join(indexErr, dataErr); err != nil {
		t.Fatal(err)
	}

	const at = 1799060400e9
	want := []struct {
		record   record
		payloads []string
	}{
		{record{number: 16, time: at, length: 16}, []string{"machine"}},
		{record{
			number:  17,
			time:    at,
			offset:  16,
			length:  28,
			flags:   flagReplayable | flagSelectable,
			changed: [5]uint32{1, 2, 3, 4, 5},
		},
			[]string{"commit", "pack"}},
	}

	var writtenIndex, writtenData []byte
	for i, w := range want {
		r := decodeRecord(index[i*recordBytes:(i+1)*recordBytes], w.record.number)
		if r != w.record {
			t.Fatalf("record %d is %+v, want %+v", i, r, w.record)
		}

		frames := framesOf(bytes.NewReader(data), &r)
		for _, payload := range w.payloads {
			if got, err := frames.open(nil); err != nil || string(got) != payload {
				t.Fatalf("record %d has the frame %q, %v; want %q", i, got, err, payload)
			}
			head, stored := sealFrame([]byte(payload), int64(len(writtenData)), nil)
			writtenData = append(append(writtenData, head...), stored...)
		}

		writtenIndex = append(writtenIndex, r.encode()...)
	}

	if !bytes.Equal(writtenIndex, index) || !bytes.Equal(writtenData, data) {
		t.Errorf("this build writes the index %x and the data %x", writtenIndex, writtenData)
	}
}

func FuzzDecodeRecord(f *testing.F) {
	f.Add((&record{
		number:  7,
		time:    1,
		offset:  99,
		length:  5,
		flags:   flagReplayable,
		changed: [5]uint32{1, 2, 3, 4, 5},
	}).encode())

	f.Fuzz(func(t *testing.T, b []byte) {
		if r := decodeRecord(b, 7); r.number != 0 && decodeRecord(r.encode(), 7) != r {
			t.Errorf("%+v does not survive its encoding", r)
		}
	})
}

func FuzzFrames(f *testing.F) {
	head, payload := sealFrame([]byte("a commit"), 0, nil)
	f.Add(append(head, payload...), uint32(len(head)+len(payload)))

	f.Fuzz(func(t *testing.T, file []byte, length uint32) {
		frames := framesOf(bytes.NewReader(file), &record{length: length % (1 << 20)})
		for {
			_, err := frames.next()
			if errors.Is(err, ErrDamaged) == errors.Is(err, io.EOF) && err != nil {
				t.Fatalf("%v must be either damage or the end", err)
			}
			if err != nil {
				return
			}
		}
	})
}

// The fixture is a record whose first write came between 2.5 and 0.5 seconds before its point.
func TestRecordWithAFirstWrite(t *testing.T) {
	const at = 1799060400e9
	fixture, err := os.ReadFile("testdata/0.8.0.record")
	if err != nil {
		t.Fatal(err)
	}

	want := record{number: 17, time: at, unchangedUntil: leadOf(at-2499.5e6, at), changedBy: leadOf(at-500e6, at)}
	got := decodeRecord(fixture, 17)
	if got != want || !bytes.Equal(want.encode(), fixture) {
		t.Errorf("the record is %+v, want %+v", got, want)
	}
	if got.unchangedUntil.before(at) != at-2500e6 || leadOf(0, at) != 0 || leadOf(1, at) != 0 {
		t.Errorf("nothing changed until %d; a moment that is unknown or too old must stay unknown", got.unchangedUntil.before(at))
	}
}

// The fixture has one loss, as release 0.8.0 writes it.
func FuzzLosses(f *testing.F) {
	fixture, err := os.ReadFile("testdata/losses-0.8.0")
	if err != nil {
		f.Fatal(err)
	}

	want := storedLoss{ident.UUID{1}, Loss{Cause: CauseSpace, Time: 4, From: 2, Until: 3, Base: 5}}
	if got, err := decodeLosses(fixture); err != nil || len(got) != 1 || got[0] != want {
		f.Fatalf("the fixture has %+v: %v", got, err)
	}

	f.Add(fixture)
	f.Add(fixture[:20])
	f.Fuzz(func(t *testing.T, b []byte) {
		if losses, err := decodeLosses(b); err == nil && !bytes.Equal(encodeLosses(losses), b) {
			t.Errorf("%x is decoded as %+v", b, losses)
		}
	})
}
