package clone

// AwaitedBase is a Base that may be out of reach for a while, and that hosts had better wait for than get an error.
type AwaitedBase interface {
	Base
	// AwaitAt is ReadAt that waits. It asks closing now and then, and ends with target.ErrClosed when that says so.
	AwaitAt(p []byte, off int64, closing func() bool) error
}

// await reads a base for a host.
func await(b Base, p []byte, off int64, closing func() bool) error {
	if a, ok := b.(AwaitedBase); ok {
		return a.AwaitAt(p, off, closing)
	}
	return b.ReadAt(p, off)
}
