package readahead

import (
	"container/list"
	"context"
	"maps"
	"slices"
	"time"
	"weak"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target/ranges"
)

// aheadTimeout ends a fetch that no read may be waiting for.
const aheadTimeout = 5 * time.Minute

// Source is a volume whose content never changes. It must be safe for concurrent use.
type Source interface {
	// ReadBlocks fills p with up to 4 MiB of blocks, which are listed in ascending order. The end
	// of the volume is padded to a whole block.
	ReadBlocks(ctx context.Context, p []byte, blocks []int64) error
	// Received returns the bytes that have arrived over the line so far.
	Received() int64
}

// Reader reads a Source through a cache, and reads ahead as predict.go describes. It is safe for
// concurrent use.
type Reader struct {
	pool     *Pool
	source   Source
	blocks   int64           // in the volume
	lifetime context.Context // of the read-ahead
	forHosts bool

	// The following fields are guarded by pool.mu.
	index   map[int64]*fetch // by block
	streams []*stream        // the most recently used comes first
	holes   ranges.Set       // in blocks
	listed  bool             // NoteHoles was called
	credit  int64            // bytes that may be fetched although no read has asked for them
	closed  bool
}

// fetch is one request to a Source, and afterwards its cached result.
type fetch struct {
	reader *Reader
	blocks []int64
	cancel context.CancelFunc // nil unless the fetch reads ahead
	done   chan struct{}      // closed when data or err is set
	data   []byte
	err    error

	// The following fields are guarded by pool.mu.
	finished bool
	usedAt   time.Time
	entry    *list.Element
}

func (f *fetch) size() int64 { return int64(len(f.blocks)) * leaf.BlockSize }

// NewReader returns a Reader of a volume of size bytes, for one command. It stops reading ahead when
// ctx ends.
func (p *Pool) NewReader(ctx context.Context, source Source, size int64) *Reader {
	return &Reader{
		pool:     p,
		source:   source,
		blocks:   blocksIn(size),
		lifetime: ctx,
		index:    make(map[int64]*fetch),
	}
}

// HostReader returns the Reader that all hosts share for the volume and point that id stands for. If
// there is none yet, it makes one for source. It must not be closed.
func (p *Pool) HostReader(id [16]byte, source Source, size int64) *Reader {
	p.mu.Lock()
	defer p.mu.Unlock()

	if r := p.mu.shared[id].Value(); r != nil {
		return r
	}
	maps.DeleteFunc(p.mu.shared, func(_ [16]byte, r weak.Pointer[Reader]) bool { return r.Value() == nil })

	r := p.NewReader(context.Background(), source, size)
	r.forHosts = true
	p.mu.shared[id] = weak.Make(r)
	return r
}

// Close ends the read-ahead, waits for it, and empties the cache. Later reads fetch only what they
// need.
func (r *Reader) Close() {
	r.pool.mu.Lock()
	r.closed = true
	r.pool.mu.Unlock()

	r.pool.discard(func(f *fetch) bool { return f.reader == r })
}

// Received returns the bytes that the Source has received so far.
func (r *Reader) Received() int64 { return r.source.Received() }

// ReadAt fills p with the content at off, which must lie within the volume. It returns an error of
// the Source only if that concerns the blocks of p, and never one from reading ahead.
func (r *Reader) ReadAt(ctx context.Context, p []byte, off int64) error {
	for len(p) > 0 {
		n := min(int64(len(p)), requestBytesMax-off%leaf.BlockSize)
		if err := r.readPart(ctx, p[:n], off); err != nil {
			return err
		}
		p, off = p[n:], off+n
	}
	return nil
}

// readPart is ReadAt for a range that fits into one request.
func (r *Reader) readPart(ctx context.Context, p []byte, off int64) error {
	for again := false; ; again = true {
		own, holders := r.begin(off, int64(len(p)), again)
		if own != nil {
			if err := r.run(ctx, own, nil); err != nil {
				return err
			}
		}

		// Another fetch may have failed for a block or a context that does not concern this read.
		// It has left the index, so the next turn fetches the blocks itself.
		if complete, err := collect(ctx, holders, p, off); complete || err != nil {
			return err
		}
	}
}

// begin returns the fetch for each block of a read. The caller must run own, which is nil if other
// fetches have all the blocks.
func (r *Reader) begin(off, n int64, again bool) (own *fetch, holders []*fetch) {
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()

	first, end := off/leaf.BlockSize, blocksIn(off+n)
	holders = make([]*fetch, end-first)
	var missing []int64
	for block := first; block < end; block++ {
		holders[block-first] = r.index[block]
		if r.index[block] == nil {
			missing = append(missing, block)
		}
	}

	if len(missing) > 0 {
		own = &fetch{reader: r, blocks: missing, done: make(chan struct{})}
		r.pool.evictLocked(own.size()) // the read proceeds even if the Pool is full
		r.pool.addLocked(own)
		r.credit -= own.size()
		for _, block := range missing {
			holders[block-first] = own
		}
	}

	if !again {
		r.predictLocked(read{first: first, end: end, bytes: n, missed: own != nil}, holders)
	}
	return own, holders
}

// readAheadLocked starts a fetch of blocks that no read has asked for, if the memory allows it. window
// learns of the reply, and may be nil.
func (r *Reader) readAheadLocked(blocks []int64, window *Window) bool {
	f := &fetch{reader: r, blocks: blocks, done: make(chan struct{})}
	if len(blocks) == 0 || r.closed || r.pool.mu.closed || !r.pool.evictLocked(f.size()) {
		return false
	}

	ctx, cancel := context.WithTimeout(r.lifetime, aheadTimeout)
	f.cancel = cancel
	r.pool.addLocked(f)
	r.credit -= f.size()

	go func() {
		defer cancel()
		_ = r.run(ctx, f, window) // a read that needs the blocks fetches them again
	}()
	return true
}

// run makes the request of a fetch.
func (r *Reader) run(ctx context.Context, f *fetch, window *Window) error {
	defer close(f.done)

	began := time.Now()
	f.data = make([]byte, f.size())
	f.err = r.source.ReadBlocks(ctx, f.data, f.blocks)

	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()

	f.finished = true
	f.usedAt = time.Now()
	if f.err != nil || r.closed || r.pool.mu.used > r.pool.capacity {
		r.pool.dropLocked(f)
	}
	if f.err == nil && window != nil {
		window.noteArrivalLocked(f.size(), began)
	}
	return f.err
}

// collect waits for the fetch of each block of a read, and copies the content. complete is false if
// one of them has failed.
func collect(ctx context.Context, holders []*fetch, p []byte, off int64) (complete bool, _ error) {
	for i, f := range holders {
		if i == 0 || f != holders[i-1] {
			select {
			case <-f.done:
			case <-ctx.Done():
				return false, ctx.Err()
			}
		}
		if f.err != nil {
			return false, nil
		}

		at, _ := slices.BinarySearch(f.blocks, off/leaf.BlockSize)
		n := copy(p, f.data[at*leaf.BlockSize:][off%leaf.BlockSize:leaf.BlockSize])
		p, off = p[n:], off+int64(n)
	}
	return true, nil
}

// blocksIn returns the number of blocks that n bytes need.
func blocksIn(n int64) int64 { return (n + leaf.BlockSize - 1) / leaf.BlockSize }
