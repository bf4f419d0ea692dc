package crc32c

import "testing"

func TestSums(t *testing.T) {
	const want = 0x8a9136aa // of 32 zeroes: RFC 7143, appendix A.4
	b := make([]byte, 32)
	if got := Update(Sum(b[:5]), b[5:]); got != want {
		t.Errorf("in two parts: %#x, want %#x", got, want)
	}
	copy(b[8:], "sum!")
	if got := SumBlanked(b, 8); got != want {
		t.Errorf("with a field blanked: %#x, want %#x", got, want)
	}
}
