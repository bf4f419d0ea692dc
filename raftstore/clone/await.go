package clone

// AwaitedBase is a Base that may be temporarily unreachable. Hosts should wait for it instead of
// getting an error.
type AwaitedBase interface {
	Base
	// AwaitAt is like ReadAt, but waits until the base is reachable. It polls closing, and returns
	// target.ErrClosed if that returns true.
	AwaitAt(p []byte, off int64, closing func() bool) error
}

// await reads from b on behalf of a host, waiting if b is an AwaitedBase.
func await(b Base, p []byte, off int64, closing func() bool) error {
	if a, ok := b.(AwaitedBase); ok {
		return a.AwaitAt(p, off, closing)
	}
	return b.ReadAt(p, off)
}
