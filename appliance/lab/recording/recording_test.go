package recording

import (
	"bytes"
	"reflect"
	"testing"
)

const example = "WEIRREC1" +
	"\x01\x00\x02\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x00ab" +
	"\x02\x00\x00\x00\x00\x00\x00\x00\x00\x09\x00\x00\x00\x00\x00\x00\x00" +
	"\x03\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00"

func TestDecode(t *testing.T) {
	got, err := Decode([]byte(example))
	if want := []Epoch{{{512, 2, []byte("ab")}, {0, 9, nil}}}; err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v", got, err)
	}

	for n := range len(example) {
		if _, err := Decode([]byte(example[:n])); err == nil && n != len(magic) {
			t.Errorf("the first %d bytes are accepted", n)
		}
	}

	if _, err := Decode(Encode([]Epoch{{{Off: VolumeBytes, Len: 1}}})); err == nil {
		t.Error("a write beyond the volume is accepted")
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(example))
	f.Fuzz(func(t *testing.T, b []byte) {
		if epochs, err := Decode(b); err == nil && !bytes.Equal(Encode(epochs), b) {
			t.Error("the recording is encoded differently")
		}
	})
}
