package vm

import (
	"reflect"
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
