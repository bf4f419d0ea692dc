package nbd

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/target"
)

// ErrUnknownExport means that no export has the requested name.
var ErrUnknownExport = errors.New("no such export")

// Exports provides the devices that a Server serves. Its methods are called concurrently, and again
// for every handshake.
type Exports interface {
	// Export returns the device called name, or an error: ErrUnknownExport (wrapped or not) when
	// there is none. For the empty name, the default export, an implementation may return a device
	// of its choice; if it returns ErrUnknownExport and List has exactly one entry, that one is the
	// default.
	//
	// A Device that has a method Release() gets one call of it for each Export that returned it,
	// after the last use.
	Export(name string) (target.Device, ExportInfo, error)

	// List returns the exports that clients may see, in the order in which they are shown.
	List() []ExportInfo
}

// ExportInfo describes an export to clients.
type ExportInfo struct {
	Name        string          // UTF-8 without NUL, at most 4096 bytes
	Description string          // human-readable; same limits; may be empty
	Contexts    ContextProvider // metadata contexts in addition to the device's own; may be nil
	Owner       [16]byte        // identifies the owner for Options.Authorize and Attach; not sent to clients
	ID          [16]byte        // identifies the device for Options.Attach; not sent to clients
}

// ContextProvider offers metadata contexts other than base:allocation; proto.md, "Metadata
// querying". A device may implement it, and ExportInfo.Contexts may supply another one.
type ContextProvider interface {
	// Contexts lists the names of all contexts. A name that ends with a colon stands for a family
	// of contexts that cannot all be listed. Clients see such a name but cannot select it.
	Contexts() []string

	// Context returns the context of exactly this name, and false if there is none.
	Context(name string) (Context, bool)
}

// Context is an NBD metadata context: it reports one property of a device's blocks. It must be safe
// for concurrent use.
type Context interface {
	// Status returns consecutive extents in address order, starting at off. They cover at least the
	// first byte of [off, off+n) and at most the whole range.
	Status(off, n int64) ([]Status, error)
}

// Status is a run of blocks of one status.
type Status struct {
	Len   int64  // bytes, > 0
	Flags uint32 // as the context defines
}

// lookup finds the export called name, with the default export for the empty name.
func lookup(e Exports, name string) (target.Device, ExportInfo, error) {
	dev, info, err := e.Export(name)
	if name != "" || !errors.Is(err, ErrUnknownExport) {
		return dev, info, err
	}
	list := e.List()
	if len(list) != 1 {
		return nil, ExportInfo{}, fmt.Errorf("%w: no name was given and there are %d exports", ErrUnknownExport, len(list))
	}
	return e.Export(list[0].Name)
}

// release calls the Release method of dev, if it has one.
func release(dev target.Device) {
	if r, ok := dev.(interface{ Release() }); ok {
		r.Release()
	}
}
