package fstest

import "testing"

func TestFileViewReportsErrors(t *testing.T) {
	v, b := Open(t, Empty(t, 1)), []byte{1, 1}
	if err := v.ReadAt(b, 0); err != nil || b[1] != 0 {
		t.Errorf("a read beyond the end gives %v, %v", b, err)
	}
	if v.File.Close(); v.ReadAt(b, 0) == nil {
		t.Error("a read of a closed file succeeds")
	}
}
