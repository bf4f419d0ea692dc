package mirror

import (
	"errors"
	"net"
)

// Enable makes the FS a member of a pair. It starts the dirty map, and from then on refuses
// operations that cannot be mirrored. It fails with ErrUnsupported if the directory contains a
// symbolic link. A second call does nothing.
//
// equal states that the partner's copy is durable and equal to this one, so that the map is
// complete although it is empty. That is so only if the partner's Handover has succeeded, and
// neither copy has been written since.
func (f *FS) Enable(equal bool) error {
	defer f.names.exclusive(".").unlock()
	if f.enabled.Load() {
		return nil
	}

	entries, err := f.scope.walkPrimary(f.local)
	if err != nil {
		return err
	}

	for _, e := range entries {
		f.noteContent(e.rel)
	}

	f.mu.Lock()
	defer f.mu.Unlock()

	f.mapValid = equal
	f.enabled.Store(true)
	return nil
}

// Disable returns the FS to the state of a single gateway. It includes ContinueAlone, and discards
// the dirty map.
func (f *FS) Disable() {
	f.mu.Lock()
	f.enabled.Store(false)
	f.mapValid = false
	clear(f.created)
	f.mu.Unlock()
	f.ContinueAlone()
	f.tree.reset()
}

// Attach greets a secondary that runs Serve on the other ends of conns. Files may be open and in
// use. The caller continues with Link.Resync. Attach takes over the connections, and closes them if
// it fails.
func (f *FS) Attach(conns [Conns]net.Conn) (*Link, error) {
	l, err := newLink(f, conns)
	if err != nil {
		for _, conn := range conns {
			abort(conn)
		}
		return nil, err
	}

	f.mu.Lock()
	defer f.mu.Unlock()

	old := f.link.Load()
	switch {
	case !f.enabled.Load():
		return nil, l.fail(errors.New("this gateway is not a member of a pair"))
	case old != nil && (!old.broken() || old.phase.Load() != phaseAttached):
		return nil, l.fail(errors.New("the previous mirror link is still in use"))
	case old != nil:
		close(old.released)
	}

	f.link.Store(l)
	return l, nil
}

// ContinueAlone closes the link, if there is one, and lets syncs return without the secondary. The
// caller must first make sure that the secondary cannot take over.
func (f *FS) ContinueAlone() {
	if l := f.link.Load(); l != nil {
		f.detach(l)
	}
}

// detach ends l, unless that has happened already.
func (f *FS) detach(l *Link) {
	l.Close()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.link.CompareAndSwap(l, nil) {
		close(l.released)
	}
}

// DirtyBytes returns how much data has been written that is not known to be durable on the
// secondary, rounded up to the units of the dirty map. known is false if there is no complete map,
// so that the next resync must compare everything.
func (f *FS) DirtyBytes() (n int64, known bool) {
	f.tree.visit(func(file *node) { n += file.dirty.bytes() })
	f.mu.Lock()
	defer f.mu.Unlock()
	return n, f.mapValid
}

// linkIn returns the link if it has reached phase p, or nil.
func (f *FS) linkIn(p phase) *Link {
	if l := f.link.Load(); l != nil && l.phase.Load() >= p {
		return l
	}
	return nil
}

// forwarding returns the link to which operations are sent, or nil.
func (f *FS) forwarding() *Link {
	if l := f.linkIn(phaseForwarding); l != nil && !l.broken() {
		return l
	}
	return nil
}

// waiting returns the link for which syncs wait, or nil. The link may be broken.
func (f *FS) waiting() *Link { return f.linkIn(phaseWaiting) }

// paired returns the link if the FS is paired, or nil. The link may be broken.
func (f *FS) paired() *Link { return f.linkIn(phasePaired) }
