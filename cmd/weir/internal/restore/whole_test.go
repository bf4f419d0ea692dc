package restore

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/transfer/export"
)

func TestDisksOfASetAreRestoredTogether(t *testing.T) {
	sets := []export.Set{{Disks: []string{"sda", "sdb"}}, {Disks: []string{"sdc"}}}
	for kept, refused := range map[string]bool{"sdb": true, "sda sdc": true, "sda sdb": false, "sdc sdd": false} {
		if err := checkSets(sets, strings.Fields(kept)); (err != nil) != refused {
			t.Errorf("without %s: %v", kept, err)
		}
	}
}
