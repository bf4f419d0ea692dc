package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/replicate/codec/tight"
	"github.com/weirstor/weir/replicate/pack"
)

// TestRecipe regenerates the table for short packs, which must equal the built-in one.
func TestRecipe(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("../..", recipePath))
	if err != nil {
		t.Fatal(err)
	}

	want, err := os.ReadFile(filepath.Join("../..", tablePath))
	if err != nil {
		t.Fatal(err)
	}

	got, err := parse(string(text))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("%s makes %d bytes that differ from the %d of %s", recipePath, len(got), len(want), tablePath)
	}

	for _, bad := range []string{"16 \"\"", "x", "1 abc", "1"} {
		if _, err := parse(bad); err == nil {
			t.Errorf("%q is taken for a recipe", bad)
		}
	}
}

// TestFrameText extracts a frame from a short pack, formats it as text and parses it again.
func TestFrameText(t *testing.T) {
	want := []run{{kindHeadSize, "\x0b"}, {kindHead, "\x01\x00\x01\x03\x00\x00\x00\x00\x00\x00\x05"}, {0, "a\"\\"}}
	for k := range uint8(columns - 1) {
		want = append(want, run{k + 1, ""})
	}

	want[len(want)-1].data = "\x00\xff\u00e4b"
	w := tight.NewWriter(append(pack.AppendShort(nil, 5), 2, 'r', 'r'))
	var table []byte
	for _, r := range want {
		w.Write(int(r.kind), []byte(r.data))
		table = append(append(table, r.kind, byte(len(r.data)), 0), r.data...)
	}

	runs, err := runsOf(w.Finish())
	if err != nil {
		t.Fatal(err)
	}

	got, err := parse("# a comment\n\n" + frameText("of a test", runs))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, append([]byte{newStream}, table...)) {
		t.Errorf("got %q, want %q", got, table)
	}
}
