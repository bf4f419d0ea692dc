package index

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/raftstore/diskspace"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// kv is the Pebble database that all components of the index share, on a file system whose writes
// wait for free space. It knows nothing about the key layout.
type kv struct {
	db database
	fs *diskspace.FS
}

func (d *kv) get(key []byte) ([]byte, error) {
	v, closer, err := d.db.Get(key)
	if err != nil {
		return nil, err
	}
	v = append([]byte(nil), v...)
	return v, closer.Close()
}

// scan calls f, in order, with each key that starts with prefix and its value. Both are valid only
// during the call.
func (d *kv) scan(prefix []byte, f func(k, v []byte) error) error {
	return d.scanRange(prefix, after(prefix), f)
}

// scanRange is like scan for the keys in [from, to).
func (d *kv) scanRange(from, to []byte, f func(k, v []byte) error) error {
	it, err := d.db.NewIter(from, to)
	if err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}

	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.ValueAndErr()
		if err == nil {
			err = f(it.Key(), v)
		}
		if err != nil {
			return errors.Join(err, it.Close())
		}
	}

	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return nil
}

// checkNotLost returns storepack.ErrFull if writes may not have reached the disk because
// StopWaiting was called while the disk was full.
func (d *kv) checkNotLost() error {
	if d.fs.Frozen() {
		return fmt.Errorf("snapshot index: %w: it was closed before that was written", storepack.ErrFull)
	}
	return nil
}
