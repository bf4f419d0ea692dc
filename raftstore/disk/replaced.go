package disk

import (
	"fmt"
	"strings"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

// ReplacementSuffix takes the place of ".raw" in the name of the file for a volume that replaces
// another one of the same name.
func ReplacementSuffix(volume ident.VolumeID) string { return fmt.Sprintf(".%.8s.raw", volume) }

// Replaces reports whether the name of the file of s marks it as the replacement of old.
func (s Spec) Replaces(old Spec) bool {
	stem, marked := strings.CutSuffix(s.Place, ReplacementSuffix(s.Volume))
	return marked && s.Kind == Raw && old.Kind == Raw && s.Group == old.Group && s.Volume != old.Volume &&
		(old.Place == stem+".raw" || old.Place == stem+ReplacementSuffix(old.Volume))
}

// Discard is like Detach, and then deletes the disk's raw file, unless another program has written
// to it.
func (d *Disk) Discard() error {
	if err := d.Detach(); err != nil {
		return err
	}
	if use, _ := Inspect(d.spec, Left{Kind: Raw, Place: d.spec.Place}); use != Occupied {
		return nil
	}
	if err := durable.Remove(d.records.fs, d.spec.Place); err != nil {
		return err
	}
	return durable.Remove(d.records.fs, d.records.sidecarPath())
}
