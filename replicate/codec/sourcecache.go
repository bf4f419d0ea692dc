package codec

import "github.com/weirstor/weir/intercept/ident"

// Size of the decoder's cache of old content for displaced copies. Such copies are often short and
// close together, and reading each separately would cost more than the copy saves.
const (
	sourcePageBytes = 16 << 10
	sourcePages     = 64
)

// sourceCache is a direct-mapped cache of pages of old content, for the volumes of one epoch.
type sourceCache struct {
	pages [sourcePages]sourcePage
}

// sourcePage holds sourcePageBytes of a volume starting at off, if valid is set.
type sourcePage struct {
	valid  bool
	volume ident.VolumeID
	off    int64
	data   []byte
}

// reset invalidates all pages and keeps their memory.
func (c *sourceCache) reset() {
	for i := range c.pages {
		c.pages[i].valid = false
	}
}

// read fills p from view, the old content of volume v, at offset off.
func (c *sourceCache) read(view View, v ident.VolumeID, p []byte, off int64) error {
	for len(p) > 0 {
		at := off % sourcePageBytes
		n := min(int64(len(p)), sourcePageBytes-at)
		if n == sourcePageBytes {
			n = int64(len(p)) / sourcePageBytes * sourcePageBytes // whole pages bypass the cache
			if err := view.ReadAt(p[:n], off); err != nil {
				return err
			}
		} else if page := c.page(view, v, off-at); page != nil {
			copy(p[:n], page[at:])
		} else if err := view.ReadAt(p[:n], off); err != nil {
			return err
		}

		p, off = p[n:], off+n
	}

	return nil
}

// page returns the page at off, or nil if it cannot be read. The caller must then read the
// requested range directly, because the damage may lie elsewhere in the page.
func (c *sourceCache) page(view View, v ident.VolumeID, off int64) []byte {
	p := &c.pages[(uint64(off)/sourcePageBytes+uint64(v.UUID[0])*7)%sourcePages]
	if p.valid && p.off == off && p.volume == v {
		return p.data
	}
	if p.data == nil {
		p.data = make([]byte, sourcePageBytes)
	}

	p.valid = false
	if err := view.ReadAt(p.data, off); err != nil {
		return nil
	}

	p.valid, p.volume, p.off = true, v, off
	return p.data
}
