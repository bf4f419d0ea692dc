package vm

import (
	"errors"
	"os"
	"reflect"
	"slices"
	"testing"

	"github.com/weirstor/weir/target/ranges"
)

func TestBaselinesOutlastTheProcess(t *testing.T) {
	want := baseline{round: "1", stamp: "s", changed: ranges.Set{{Off: 65536, Len: 131072}}, restored: true}
	dir := t.TempDir()
	if err := (&Source{dir: dir}).storeBaselines((&Source{dir: "testdata"}).loadBaselines()); err != nil {
		t.Fatal(err)
	}

	s := &Source{dir: dir}
	if got := s.baselineOf("vda", "1"); !reflect.DeepEqual(got, want) || s.baselineOf("vda", "2").restored {
		t.Errorf("got %+v, want %+v for that round only", got, want)
	}

	s.dropBaselines()
	if left := s.loadBaselines(); left != nil {
		t.Errorf("%+v is still stored", left)
	}
}

// A damaged record gives the right baselines or none, so that the disk is read in full.
func TestBaselinesDamageSweep(t *testing.T) {
	want := (&Source{dir: "testdata"}).loadBaselines()
	s := &Source{dir: t.TempDir()}
	err := s.storeBaselines(want)
	path := string(s.baselinesFile())
	intact, readErr := os.ReadFile(path)
	if err := errors.Join(err, readErr, os.Remove(path+".backup")); err != nil {
		t.Fatal(err)
	}

	for i := range intact {
		flipped := slices.Clone(intact)
		flipped[i] ^= 1
		for _, content := range [][]byte{flipped, intact[:i]} {
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
			if got := s.loadBaselines(); len(got) > 0 && !reflect.DeepEqual(got, want) {
				t.Fatalf("%q gives %+v", content, got)
			}
		}
	}
}
