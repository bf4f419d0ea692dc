package vmrestore

import "testing"

func TestWhenTrackingIsEnough(t *testing.T) {
	for name, c := range map[string]struct {
		evidence
		want bool
	}{
		"a file of a stopped VM": {evidence{covered: true, readable: true, local: true}, true},
		"a resized file": {evidence{
			readable: true,
			local:    true,
			halted:   true,
			starts:   true,
		}, false},
		"an encrypted file": {evidence{
			covered: true,
			local:   true,
			halted:  true,
			starts:  true,
		}, false},
		"a device of a stopped VM":        {evidence{covered: true, readable: true, starts: true}, false},
		"a device of a VM that stays off": {evidence{covered: true, readable: true, halted: true}, false},
		"a device of a VM that is started too": {evidence{
			covered:  true,
			readable: true,
			halted:   true,
			starts:   true,
		}, true},
	} {
		if gap := c.gap(); (gap == "") != c.want {
			t.Errorf("%s: the gap is %q", name, gap)
		}
	}
}
