package leader

import (
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

func TestSelectionExpires(t *testing.T) {
	var s Selections
	group := ident.GroupID{UUID: ident.NewUUID()}
	before := time.Now()
	s.Add(group, 7)

	for _, c := range []struct {
		now  time.Time
		want bool
	}{{before.Add(selectionLifetime), true}, {time.Now().Add(2 * selectionLifetime), false}} {
		_ = s.during(c.now, func(selected pointFilter) error {
			if selected(group, 7) != c.want || selected(group, 8) {
				t.Errorf("after %v, point 7 is selected: %v; point 8: %v", c.now.Sub(before), selected(group, 7), selected(group, 8))
			}
			return nil
		})
	}
}
