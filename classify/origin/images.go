package origin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
)

// Image returns the logical volume with the given label or with the name GROUP/VOLUME, or nil if
// there is none. The error is an AmbiguousError, or wraps ErrUnreadable.
func (f *Files) Image(name string) (*layout.Image, error) {
	matches := f.imagesWhere(func(m *layout.Image) bool { return m.Label == name })
	if len(matches) == 0 {
		matches = f.imagesWhere(func(m *layout.Image) bool { return m.Name == strings.TrimPrefix(name, "lvm ") })
	}
	if len(matches) == 0 {
		return nil, nil
	}
	if !slices.ContainsFunc(matches, func(m *layout.Image) bool { return m.Why == "" }) {
		return nil, fmt.Errorf("%w: %s", ErrUnreadable, matches[0].Why)
	}
	if len(matches) == 1 {
		return matches[0], nil
	}

	e := &AmbiguousError{}
	for _, m := range matches {
		e.Choices = append(e.Choices, m.Label)
	}

	return nil, e
}

func (f *Files) imagesWhere(is func(*layout.Image) bool) []*layout.Image {
	return slices.DeleteFunc(slices.Clone(f.images), func(m *layout.Image) bool { return !is(m) })
}

// imageEntries lists the readable logical volumes as files, unless "/" is the root directory of a
// machine.
func (f *Files) imageEntries() (entries []Entry) {
	for _, m := range f.images {
		if f.mounts == nil && m.Why == "" {
			entries = append(entries, Entry{
				Name:  m.Label,
				Path:  m.Label,
				Inode: &fs.Inode{Type: fs.File, Size: m.Size()},
			})
		}
	}
	return entries
}
