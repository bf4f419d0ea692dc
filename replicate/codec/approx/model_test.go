package approx

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"testing"
)

// copiesOf divides n bytes into copies with gaps, as the bytes of plan say.
func copiesOf(plan []byte, n int) (copies []Copy) {
	for at := 0; len(plan) >= 3; plan = plan[3:] {
		at += int(plan[0] % 8)
		c := Copy{At: at, N: min(1+int(plan[1])*3, n-at), Source: int64(plan[2]) << 7}
		if c.N <= 0 {
			break
		}
		copies, at = append(copies, c), at+c.N
	}
	return copies
}

// FuzzRoundTrip corrects arbitrary changes in arbitrary copies, twice with the same models. It also
// reads the changes as a stream, which must not panic.
func FuzzRoundTrip(f *testing.F) {
	f.Add([]byte("\xe8\x10\x00\x00\x00\xe8\xf0\xff\xff\xff\x01\x02"), []byte{0, 1, 0, 0, 0, 0, 0, 1, 0, 0, 0, 9}, []byte{0, 1, 2, 0, 9, 7})
	f.Add(bytes.Repeat([]byte{0, 0, 7, 0, 0}, 200), bytes.Repeat([]byte{0, 0, 0, 0x80, 1, 0, 0}, 99), []byte{3, 200, 0, 1, 255, 1})

	f.Fuzz(func(t *testing.T, content, changes, plan []byte) {
		copies, wanted := copiesOf(plan, len(content)), bytes.Clone(content)
		for _, c := range copies {
			for i := c.At; i < min(c.At+c.N, len(changes)); i++ {
				wanted[i] ^= changes[i]
			}
		}

		writer, reader := new(Model), new(Model)
		for address := range int64(2) {
			got := bytes.Clone(content)
			if err := reader.Correct(got, writer.Append(nil, content, wanted, address, copies), address, copies); err != nil || !bytes.Equal(got, wanted) {
				t.Fatalf("corrected to %x, want %x; error %v", got, wanted, err)
			}
		}

		if err := reader.Correct(bytes.Clone(content), changes, 0, copies); err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}
	})
}

// The differences of relative addresses follow from the copies, so they cost only a few bits even
// if they all differ.
func TestMovesAreKnownFromCopies(t *testing.T) {
	const parts, size, calls = 64, 4096, 40
	rnd := rand.New(rand.NewPCG(1, 1))
	var copies []Copy
	for i := range parts {
		copies = append(copies, Copy{At: i * (size + 48 + i), N: size, Source: int64(i * size)})
	}

	content := bytes.Repeat([]byte{0x90}, copies[parts-1].At+size)
	wanted := bytes.Clone(content)
	for _, from := range copies {
		for k := range calls {
			at, to, entry := k*100+rnd.IntN(90), copies[rnd.IntN(parts)], 16+rnd.IntN(size-16)
			content[from.At+at], wanted[from.At+at] = 0xe8, 0xe8
			binary.LittleEndian.PutUint32(content[from.At+at+1:], uint32(int(to.Source-from.Source)+entry-at-5))
			binary.LittleEndian.PutUint32(wanted[from.At+at+1:], uint32(to.At-from.At+entry-at-5))
		}
	}

	stream := new(Model).Append(nil, content, wanted, 1<<30, copies)
	if len(stream) > parts*calls*3/4 {
		t.Errorf("%d addresses take %d bytes, want at most six bits for each", parts*calls, len(stream))
	}
	if err := new(Model).Correct(bytes.Clone(content), append(stream, make([]byte, 8)...), 1<<30, copies); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a stream with surplus bytes: %v", err)
	}
}
