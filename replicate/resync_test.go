package replicate

import (
	"testing"

	"github.com/weirstor/weir/intercept/ident"
)

// The points that a resync commit has made up for cannot be read, so users are given that commit's
// point.
func TestReadable(t *testing.T) {
	timeline := ident.Timeline{UUID: ident.NewUUID()}
	at := func(end ident.Seq) ident.Point { return ident.Point{Timeline: timeline, End: end} }
	var s Shipper
	s.resync.latest.Store(&Resync{Base: at(5), Point: at(10)})
	for end, want := range map[ident.Seq]ident.Seq{3: 3, 5: 5, 6: 10, 9: 10, 10: 10, 12: 12} {
		if got := s.Readable(at(end)); got != at(want) {
			t.Errorf("point %d: got %d, want %d", end, got.End, want)
		}
	}
}
