package ident

import "testing"

func TestLineage(t *testing.T) {
	first, stranger := VolumeID{NewUUID()}, NewVolumeID()
	second := first.Recreated()
	third := second.Recreated()
	if second == first || third == second || !third.HasUniqueNames() {
		t.Errorf("%s, %s and %s are not three IDs of new volumes", first, second, third)
	}
	if !first.SameLineage(first) || !first.SameLineage(third) || !third.SameLineage(first.Recreated()) {
		t.Errorf("%s, %s and %s do not have one lineage", first, second, third)
	}
	if stranger.SameLineage(first) || stranger.Recreated().SameLineage(second) {
		t.Errorf("%s has the lineage of %s", stranger, first)
	}
}

// Stored IDs depend on the formula. For the zero ID it yields the first bytes of the SHA-256 of
// nine zero bytes.
func TestLineageIsStable(t *testing.T) {
	if got, want := (VolumeID{}).Lineage(), [lineageBytes]byte{0x3e, 0x70, 0x77, 0xfd, 0x2f, 0x66, 0xd6}; got != want {
		t.Errorf("the lineage of the zero ID is %x, want %x", got, want)
	}
}
