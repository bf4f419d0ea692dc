package codec

import (
	"bytes"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestPut compares a column of literals with its input, however much of it aliases one contiguous
// piece of the content. The content must stay unchanged.
func TestPut(t *testing.T) {
	content := make([]byte, 4096)
	for i := range content {
		content[i] = byte(i * 7)
	}

	was := slices.Clone(content)
	rapid.Check(t, func(t *rapid.T) {
		var w frameWriter
		w.startEpoch()

		for range rapid.IntRange(1, 3).Draw(t, "frames") {
			var want []byte
			at := 0
			for range rapid.IntRange(0, 6).Draw(t, "literals") {
				if rapid.IntRange(0, 3).Draw(t, "jump") == 0 {
					at = rapid.IntRange(0, len(content)).Draw(t, "at")
				}

				n := rapid.IntRange(0, min(600, len(content)-at)).Draw(t, "bytes")
				w.stable = rapid.IntRange(0, 4).Draw(t, "stays") > 0
				lit := content[at : at+n]
				if !w.stable {
					lit = bytes.Clone(lit)
				}

				w.put(colData, lit)
				if want = append(want, content[at:at+n]...); !w.stable {
					clear(lit)
				}

				at += n
			}

			if !bytes.Equal(w.cols[colData], want) {
				t.Fatalf("the column has\n%x\nwant\n%x", w.cols[colData], want)
			}

			w.startFrame()
			if len(w.cols[colData]) != 0 {
				t.Fatal("a new frame has literals")
			}
		}

		if !bytes.Equal(content, was) {
			t.Fatal("content was written to")
		}
	})
}
