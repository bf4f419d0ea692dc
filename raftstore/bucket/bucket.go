package bucket

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// objectBytesMax is the maximum size of an object that is read whole.
const objectBytesMax = pack.MaxBytes

// Options configure a Bucket. Client and Cluster are required.
type Options struct {
	Client  Client
	Cluster ident.ClusterID
	Node    string // the node's name, used for its probe and clock objects
	Name    string // the bucket's name on the server
	Prefix  string
	Cache   *Cache // nil disables caching
	Logger  *slog.Logger

	CallTimeout time.Duration // how long an attempt may go without progress; default 30 s
	Tries       int           // attempts per call; default 4
	RetryMin    time.Duration // delay before the second attempt, doubled for each further one; default 200 ms
}

func (o *Options) fill() {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.CallTimeout <= 0 {
		o.CallTimeout = 30 * time.Second
	}
	if o.Tries <= 0 {
		o.Tries = 4
	}
	if o.RetryMin <= 0 {
		o.RetryMin = 200 * time.Millisecond
	}
}

// Bucket is the part of a bucket that belongs to one cluster. Safe for concurrent use.
type Bucket struct {
	opt   Options
	stats stats

	clockMu, probeMu sync.Mutex // held while the clock or probe object is in use
}

// New returns a Bucket without contacting the server.
func New(opt Options) (*Bucket, error) {
	if opt.Client == nil || opt.Cluster.IsZero() {
		return nil, errors.New("bucket: no client or no cluster given")
	}
	opt.fill()
	return &Bucket{opt: opt}, nil
}

func (b *Bucket) name(elem ...string) string {
	return path.Join(append([]string{b.opt.Prefix, b.opt.Cluster.String()}, elem...)...)
}

func (b *Bucket) object(id pack.ID) string {
	s := id.String()
	return b.name("packs", s[2:4], s)
}

// Identity returns the ID by which the cluster recognizes the bucket. If the bucket has none,
// Identity creates it if found is set, and otherwise returns ErrNotFound. Every node would create
// the same ID, so the order of concurrent or delayed writes does not matter. This is needed because
// not all servers support conditional writes.
func (b *Bucket) Identity(ctx context.Context, found bool) (ident.UUID, error) {
	name := b.name("bucket")
	var id ident.UUID
	got, err := b.get(ctx, name, 0, -1)
	if errors.Is(err, ErrNotFound) && found {
		sum := sha256.Sum256([]byte(path.Join(b.opt.Name, name)))
		copy(id[:], sum[:])
		if err := b.put(ctx, name, id[:]); err != nil && !errors.Is(err, ErrExists) {
			return ident.UUID{}, fmt.Errorf("name the bucket: %w", err)
		}
		got, err = b.get(ctx, name, 0, -1)
	}

	if err != nil {
		return ident.UUID{}, fmt.Errorf("name of the bucket: %w", err)
	}
	if len(got) != len(id) {
		return ident.UUID{}, fmt.Errorf("name of the bucket: %w: %s has %d bytes, want %d", ErrDamaged, name, len(got), len(id))
	}
	return ident.UUID(got), nil
}

// Rename gives the bucket a new identity. Nodes that know the old identity then treat the bucket as
// foreign.
func (b *Bucket) Rename(ctx context.Context, id ident.UUID) error {
	if err := b.overwrite(ctx, b.name("bucket"), id[:]); err != nil {
		return fmt.Errorf("name the bucket: %w", err)
	}
	return nil
}

// Stat returns the size of an object in bytes, or ErrNotFound.
func (b *Bucket) Stat(ctx context.Context, id pack.ID) (int64, error) {
	i, err := try(ctx, b, "stat", 0, func(ctx context.Context) (Info, error) { return b.opt.Client.Stat(ctx, b.object(id)) })
	return i.Size, err
}

// Put durably stores an object and returns its ID, which is the digest of content.
func (b *Bucket) Put(ctx context.Context, content []byte) (pack.ID, error) {
	id := pack.Sum(content)
	return id, b.overwrite(ctx, b.object(id), content) // safe, because the name determines the content
}

// Fetch reads n bytes of an object at off, bypassing the cache. It returns ErrNotFound if there is
// no such object.
func (b *Bucket) Fetch(ctx context.Context, id pack.ID, off, n uint32) ([]byte, error) {
	return b.get(ctx, b.object(id), int64(off), int64(n))
}

// Cached returns a range from the cache, or nil on a miss. The caller must verify the bytes.
func (b *Bucket) Cached(id pack.ID, off, n uint32) []byte {
	got := b.opt.Cache.get(id, off, n)
	if got != nil {
		b.stats.hits.Add(1)
	}
	return got
}

// SetCached adds a verified range to the cache. If content is nil, it evicts the range.
func (b *Bucket) SetCached(id pack.ID, off uint32, content []byte) {
	if content == nil {
		b.opt.Cache.drop(id, off)
		return
	}
	b.opt.Cache.put(id, off, content)
}

// Check reads a whole object and verifies it against its ID and size. It returns ErrNotFound or
// ErrDamaged if the object is missing or corrupt.
func (b *Bucket) Check(ctx context.Context, id pack.ID, size uint32) error {
	got, err := b.get(ctx, b.object(id), 0, -1)
	if err != nil {
		return err
	}
	if sum := pack.Sum(got); sum != id || len(got) != int(size) {
		return fmt.Errorf("%w: %s: %d bytes with digest %s, want %d", ErrDamaged, id, len(got), sum, size)
	}
	return nil
}

// Delete removes an object and the copy of its catalogue. A missing object is not an error.
func (b *Bucket) Delete(ctx context.Context, id pack.ID) error {
	if err := b.remove(ctx, b.catalogue(id)); err != nil {
		return err
	}
	return b.remove(ctx, b.object(id))
}

func (b *Bucket) remove(ctx context.Context, name string) error {
	_, err := try(ctx, b, "delete", 0, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, b.opt.Client.Delete(ctx, name)
	})
	return err
}

// ListedObject is an object in the bucket.
type ListedObject struct {
	ID   pack.ID
	Size int64
	Age  time.Duration // by the server's clock
}

// List calls f for each store pack in the bucket, until f returns an error. It skips objects with
// other names.
func (b *Bucket) List(ctx context.Context, f func(ListedObject) error) error {
	now, err := b.clock(ctx)
	if err != nil {
		return err
	}
	return b.list(ctx, b.name("packs")+"/", func(i Info) error {
		id, err := pack.ParseID(i.Name[strings.LastIndexByte(i.Name, '/')+1:])
		if err != nil || b.object(id) != i.Name {
			return nil
		}
		return f(ListedObject{ID: id, Size: i.Size, Age: now.Sub(i.Changed)})
	})
}

// clock returns the server's time, by writing an object and reading its modification time.
func (b *Bucket) clock(ctx context.Context) (time.Time, error) {
	b.clockMu.Lock()
	defer b.clockMu.Unlock()
	name := b.name("clock", b.opt.Node)
	if err := b.overwrite(ctx, name, []byte("clock")); err != nil {
		return time.Time{}, err
	}
	i, err := try(ctx, b, "stat", 0, func(ctx context.Context) (Info, error) { return b.opt.Client.Stat(ctx, name) })
	if err != nil {
		return time.Time{}, err
	}
	return i.Changed, b.remove(ctx, name)
}

// Probe tests the bucket by writing, reading and deleting an object. The error names the step that
// failed.
func (b *Bucket) Probe(ctx context.Context) error {
	b.probeMu.Lock()
	defer b.probeMu.Unlock()

	name := b.name("probe", b.opt.Node)
	want := make([]byte, 4096)
	if _, err := rand.Read(want); err != nil {
		return err
	}
	if err := b.overwrite(ctx, name, want); err != nil {
		return fmt.Errorf("write a probe: %w", err)
	}

	got, err := b.get(ctx, name, 0, int64(len(want)))
	if err != nil {
		return fmt.Errorf("read a probe: %w", err)
	}
	if string(got) != string(want) {
		return fmt.Errorf("read a probe: %w: it is not what was written", ErrDamaged)
	}
	if err := b.remove(ctx, name); err != nil {
		return fmt.Errorf("delete a probe: %w", err)
	}
	return nil
}

func (b *Bucket) put(ctx context.Context, name string, content []byte) error {
	_, err := try(ctx, b, "put", len(content), func(ctx context.Context) (struct{}, error) {
		return struct{}{}, b.opt.Client.Put(ctx, name, content, true)
	})
	return err
}

func (b *Bucket) overwrite(ctx context.Context, name string, content []byte) error {
	_, err := try(ctx, b, "put", len(content), func(ctx context.Context) (struct{}, error) {
		return struct{}{}, b.opt.Client.Put(ctx, name, content, false)
	})
	return err
}

func (b *Bucket) get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	got, err := try(ctx, b, "get", 0, func(ctx context.Context) ([]byte, error) { return b.opt.Client.Get(ctx, name, off, n) })
	b.stats.read.Add(int64(len(got)))
	return got, err
}
