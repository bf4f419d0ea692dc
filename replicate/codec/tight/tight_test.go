package tight

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"
)

type run struct {
	kind int
	b    []byte
}

func written(runs []run) []byte {
	w := NewWriter([]byte("before"))
	for _, r := range runs {
		w.Write(r.kind, r.b)
	}
	return w.Finish()[len("before"):]
}

// checkRead reads the runs back and checks that no input is left.
func checkRead(t rapid.TB, b []byte, runs []run) {
	t.Helper()
	r := NewReader(b)
	for i, want := range runs {
		got := bytes.Repeat([]byte{0xaa}, len(want.b))
		if err := r.Read(want.kind, got); err != nil || !bytes.Equal(got, want.b) {
			t.Fatalf("run %d of kind %d is %x, want %x: %v", i, want.kind, got, want.b, err)
		}
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestRoundTrip writes runs that repeat each other and ones that do not.
func TestRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var runs []run
		for range rapid.IntRange(0, 8).Draw(t, "runs") {
			b := rapid.SliceOfN(rapid.Byte(), 0, 200).Draw(t, "bytes")
			if len(runs) > 0 && rapid.Bool().Draw(t, "again") {
				b = append(b, runs[0].b...)
			}
			runs = append(runs, run{rapid.IntRange(0, Kinds-1).Draw(t, "kind"), b})
		}
		checkRead(t, written(runs), runs)
	})
}

// TestSmall checks the model's purpose: data that it was trained on costs almost nothing, and other
// data hardly more than its size.
func TestSmall(t *testing.T) {
	for at := 0; at < len(trainingData); {
		if trainingData[at] == newStream {
			at++
			continue
		}
		n := int(trainingData[at+1]) | int(trainingData[at+2])<<8
		known := run{int(trainingData[at]), trainingData[at+3 : at+3+n]}
		if got := len(written([]run{known})); n > 60 && got > n/3 {
			t.Errorf("%d bytes that the model has learned became %d", n, got)
		}
		at += 3 + n
	}

	rnd, random := rand.New(rand.NewPCG(1, 1)), make([]byte, BytesMax)
	for i := range random {
		random[i] = byte(rnd.Uint32())
	}

	if got := len(written([]run{{7, random}})); got > BytesMax*21/20 {
		t.Errorf("%d random bytes became %d", BytesMax, got)
	}
}

// TestModelStays pins the model as of the introduction of its frame type, because other builds on
// other machines decode the packs.
func TestModelStays(t *testing.T) {
	b := written([]run{{0, []byte("\x00\x03digests.")}, {7, []byte("some content, and some content again")}, {7, []byte{1, 2, 3, 4, 5, 250, 251}}})
	if got, want := hex.EncodeToString(b), "f7a1acd1d96ab1d4fdd3dc569dbf81156509755156e7a02cdc19cb89deba2380c18c98e455cadd6180b8db"; got != want {
		t.Errorf("a stream is %s, was %s", got, want)
	}
}

// TestLimit asks a Reader for more than any Writer accepts.
func TestLimit(t *testing.T) {
	r := NewReader(nil)
	if err := r.Read(0, make([]byte, BytesMax)); err != nil {
		t.Fatal(err)
	}
	if err := r.Read(0, make([]byte, 1)); !errors.Is(err, ErrCorrupt) {
		t.Errorf("error is %v, want ErrCorrupt", err)
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
	if err := NewReader(make([]byte, 5)).Close(); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a byte is left: error is %v, want ErrCorrupt", err)
	}
}

// FuzzReader reads arbitrary input as a stream, and round-trips the result.
func FuzzReader(f *testing.F) {
	f.Add(written([]run{{0, []byte("one")}, {7, []byte("two and two")}}), uint16(3), byte(7))
	f.Add([]byte{}, uint16(900), byte(1))

	f.Fuzz(func(t *testing.T, b []byte, n uint16, kind byte) {
		r := NewReader(b)
		out := make([]byte, n%BytesMax)
		if err := r.Read(int(kind%Kinds), out); err != nil {
			t.Fatal(err)
		}
		if err := r.Close(); err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}
		runs := []run{{int(kind % Kinds), out}}
		checkRead(t, written(runs), runs)
	})
}
