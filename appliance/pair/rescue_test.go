package pair

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestMoreLostGroupsThanTheStateFileHolds(t *testing.T) {
	dir := t.TempDir()
	file, err := createState(dir, testState(4))
	if err != nil {
		t.Fatal(err)
	}
	defer file.f.Close()

	s := &Supervisor{opt: Options{Data: dir, Groups: "groups"}, file: file, state: testState(4)}
	var want []string
	for i := range 200 {
		want = append(want, fmt.Sprintf("groups/%064d", i))
		if err := os.MkdirAll(filepath.Join(dir, want[i]), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	s.noteLost(want...)
	stored, _, err := readState(file.f)
	if err != nil {
		t.Fatal(err)
	}

	got, err := s.expandLost(stored.Lost)
	if slices.Sort(got); err != nil || !slices.Equal(slices.Compact(got), want) {
		t.Errorf("a resync would keep %q, %v", got, err)
	}
}
