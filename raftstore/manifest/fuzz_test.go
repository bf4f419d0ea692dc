package manifest

import (
	"bytes"
	"testing"
)

func FuzzPart(f *testing.F) {
	f.Add(encodePart("a", []byte("piece"), true, nil))
	f.Add(encodePart("a", nil, false, nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		piece, last, err := decodePart("a", b, nil)
		if err == nil && !bytes.Equal(encodePart("a", piece, last, nil), b) {
			t.Errorf("%x is read as %x, %v", b, piece, last)
		}
	})
}
