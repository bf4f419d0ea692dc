package bucket

import (
	"container/list"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/weirstor/weir/replicate/pack"
)

// Cache is a size-limited LRU cache of object ranges, stored as files in a local directory. The
// files are not synced and may be corrupt, so callers must verify the data. A nil *Cache stores
// nothing. Cache is safe for concurrent use.
type Cache struct {
	dir      string
	bytesMax int64

	mu    sync.Mutex
	bytes int64
	order list.List // of *cachedRange, most recently used first
	files map[rangeKey]*list.Element
}

type rangeKey struct {
	id  pack.ID
	off uint32
}

type cachedRange struct {
	rangeKey
	bytes int64
}

// fileCost is the overhead in bytes that is charged for each file.
const fileCost = 4096

// OpenCache opens the cache in dir, creating the directory if necessary, and adopts the existing
// entries. It fails if dir contains other files, so that a misconfigured directory is not emptied.
func OpenCache(dir string, bytesMax int64) (*Cache, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("cache of the bucket: %w", err)
	}

	c := &Cache{dir: dir, bytesMax: bytesMax, files: map[rangeKey]*list.Element{}}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("cache of the bucket: %w", err)
	}

	for _, e := range entries {
		if strings.HasSuffix(e.Name(), newSuffix) {
			if err := os.Remove(c.path(e.Name())); err != nil {
				return nil, fmt.Errorf("cache of the bucket: %w", err)
			}
			continue
		}

		key, err := parseKey(e.Name())
		if err != nil {
			return nil, fmt.Errorf("cache of the bucket: %s: %w", dir, err)
		}
		if info, err := e.Info(); err == nil {
			c.addLocked(key, info.Size())
		}
	}

	return c, nil
}

const newSuffix = ".new"

func (k rangeKey) String() string { return k.id.String() + "-" + strconv.FormatUint(uint64(k.off), 10) }

func parseKey(name string) (rangeKey, error) {
	id, off, ok := strings.Cut(name, "-")
	n, err := strconv.ParseUint(off, 10, 32)
	if !ok || err != nil {
		return rangeKey{}, fmt.Errorf("%q is not a range of an object", name)
	}
	k := rangeKey{off: uint32(n)}
	k.id, err = pack.ParseID(id)
	return k, err
}

func (c *Cache) path(name string) string { return filepath.Join(c.dir, name) }

// addLocked registers a file, and evicts the least recently used files until the cache is within
// its limit.
func (c *Cache) addLocked(k rangeKey, n int64) {
	if e := c.files[k]; e != nil {
		c.forgetLocked(e)
	}
	c.files[k] = c.order.PushFront(&cachedRange{k, n + fileCost})
	c.bytes += n + fileCost
	for c.bytes > c.bytesMax && c.order.Len() > 0 {
		old := c.order.Back()
		c.forgetLocked(old)
		_ = os.Remove(c.path(old.Value.(*cachedRange).String())) // on failure, the next start finds the file
	}
}

func (c *Cache) forgetLocked(e *list.Element) {
	r := c.order.Remove(e).(*cachedRange)
	delete(c.files, r.rangeKey)
	c.bytes -= r.bytes
}

// get returns a range of n bytes, or nil if the cache does not have exactly that range.
func (c *Cache) get(id pack.ID, off, n uint32) []byte {
	if c == nil {
		return nil
	}

	k := rangeKey{id, off}
	c.mu.Lock()
	e := c.files[k]
	if e != nil {
		c.order.MoveToFront(e)
	}
	c.mu.Unlock()

	if e == nil {
		return nil
	}

	b, err := os.ReadFile(c.path(k.String()))
	if err != nil || len(b) != int(n) {
		c.drop(id, off)
		return nil
	}

	return b
}

// put stores a range. It ignores failures, because the range can be read from the bucket again.
func (c *Cache) put(id pack.ID, off uint32, b []byte) {
	if c == nil || int64(len(b))+fileCost > c.bytesMax {
		return
	}

	k := rangeKey{id, off}
	f, err := os.CreateTemp(c.dir, "*"+newSuffix)
	if err != nil {
		return
	}

	_, err = f.Write(b)
	if err = errors.Join(err, f.Close()); err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		if err = os.Rename(f.Name(), c.path(k.String())); err == nil {
			c.addLocked(k, int64(len(b)))
			return
		}
	}

	_ = os.Remove(f.Name()) // on failure, the next start removes it
}

// drop removes a range.
func (c *Cache) drop(id pack.ID, off uint32) {
	if c == nil {
		return
	}
	k := rangeKey{id, off}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.files[k]; e != nil {
		c.forgetLocked(e)
		_ = os.Remove(c.path(k.String())) // as in addLocked
	}
}

// Bytes returns the size of the cache in bytes, including fileCost.
func (c *Cache) Bytes() int64 {
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}
