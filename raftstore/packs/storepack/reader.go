package storepack

// readerCacheBytes is the memory for the decoded frames of a Reader.
const readerCacheBytes = 2 << 20

// Reader reads frames for one short task. It has its own cache and read-ahead, so it returns only
// what the disk or the bucket has delivered during that task, and does not displace the frames of
// other readers.
type Reader struct {
	s     *Store
	cache *cache
	ahead ahead
}

// NewReader returns a Reader, which must be closed.
func (s *Store) NewReader() *Reader {
	return &Reader{s: s, cache: newCache(readerCacheBytes), ahead: ahead{remote: s.opt.Remote}}
}

// Read is like Store.Read.
func (r *Reader) Read(ref Ref) (*Frame, error) {
	if f := r.cache.get(ref); f != nil {
		return f, nil
	}
	f, err := r.read(ref)
	if err == nil {
		r.cache.put(ref, f)
	}
	return f, err
}

func (r *Reader) read(ref Ref) (*Frame, error) {
	if remote := r.s.opt.Remote; remote != nil && IsShared(ref.Pack) {
		if b := r.ahead.get(ref); b != nil {
			nonce := func() (Nonce, error) { return remote.Nonce(ref.Pack) }
			return decodeShared(b, ref, remote, r.s.opt.LeafKeys, nonce)
		}
	}
	return r.s.ReadUncached(ref)
}

// Close waits for the read-ahead to end.
func (r *Reader) Close() { r.ahead.close() }
