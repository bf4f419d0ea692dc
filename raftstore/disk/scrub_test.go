package disk

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/leaf"
)

// TestScrubOfDevice changes two blocks of a disk that cannot tell damage from another program's writes. Only a policy that allows
// overwriting them lets the scrub repair it.
func TestScrubOfDevice(t *testing.T) {
	for policy, want := range map[Policy]ScrubResult{Refuse: {Differs: true}, Resync: {Repaired: 2 * leaf.BlockSize}} {
		t.Run(string(policy), func(t *testing.T) {
			h, p := newHistory(2), newPlatter()
			p.created = true
			r := newRig(t, h, p, vfs.NewMem(), policy)
			point := h.add(bytes.Repeat([]byte{1}, 64<<10))
			r.follow()
			if got, err := r.Scrub(t.Context(), h, 0); err != nil || got != (ScrubResult{}) {
				t.Fatalf("an intact disk: %+v, %v", got, err)
			}
			r.tamper(3, 9)
			if got, err := r.Scrub(t.Context(), h, 0); err != nil || got != want {
				t.Fatalf("got %+v, %v; want %+v", got, err, want)
			}
			if want.Differs {
				r.refuses(ErrConflict)
			} else {
				r.shows(point)
			}
		})
	}
}
