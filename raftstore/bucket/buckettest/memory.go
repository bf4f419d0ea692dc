package buckettest

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/raftstore/bucket"
)

// ErrInjected is what calls fail with that were told to.
var ErrInjected = errors.New("injected failure of the bucket")

// Memory is a bucket.Client without a server. Safe for concurrent use.
type Memory struct {
	mu      sync.Mutex
	objects map[string]object
	fault   func(call, name string) error
	counts  map[string]int
	clock   time.Duration // added to the time of day
}

type object struct {
	b       []byte
	changed time.Time
}

var _ bucket.Client = (*Memory)(nil)

// New returns an empty bucket.
func New() *Memory { return &Memory{objects: map[string]object{}, counts: map[string]int{}} }

// Fault has each call ask f first, with put, get, stat, delete or list; nil: none fails. A put
// whose f fails with an error that is ErrLost is carried out all the same.
func (m *Memory) Fault(f func(call, name string) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fault = f
}

// ErrLost says that a call is carried out and its answer is lost.
var ErrLost = errors.New("injected loss of an answer")

// Away has all calls fail, or work again.
func (m *Memory) Away(away bool) {
	if !away {
		m.Fault(nil)
		return
	}
	m.Fault(func(string, string) error { return ErrInjected })
}

// Pass advances the server's clock by d.
func (m *Memory) Pass(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.clock += d
}

// Names lists the objects whose names contain part.
func (m *Memory) Names(part string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.objects)), func(n string) bool { return !strings.Contains(n, part) })
}

// Count returns how many calls of a kind there were.
func (m *Memory) Count(call string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.counts[call]
}

// Lose removes an object behind everybody's back.
func (m *Memory) Lose(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.objects, name)
}

// Flip changes one bit of an object.
func (m *Memory) Flip(name string, at int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o := m.objects[name]
	o.b = bytes.Clone(o.b)
	o.b[at%len(o.b)] ^= 4
	m.objects[name] = o
}

// Size returns the size of an object in bytes.
func (m *Memory) Size(name string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.objects[name].b)
}

// Holds reports whether an object holds the text.
func (m *Memory) Holds(name, text string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return bytes.Contains(m.objects[name].b, []byte(text))
}

// begin counts a call; lost says that it is carried out although it fails.
func (m *Memory) begin(ctx context.Context, call, name string) (lost bool, err error) {
	m.mu.Lock()
	m.counts[call]++
	fault := m.fault
	m.mu.Unlock()

	if err := ctx.Err(); err != nil {
		return false, err
	}
	if fault == nil {
		return false, nil
	}

	err = fault(call, name)
	return errors.Is(err, ErrLost), err
}

// Put implements bucket.Client.
func (m *Memory) Put(ctx context.Context, name string, b []byte, fresh bool) error {
	lost, err := m.begin(ctx, "put", name)
	if err != nil && !lost {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, there := m.objects[name]; there && fresh {
		return bucket.ErrExists
	}
	m.objects[name] = object{bytes.Clone(b), time.Now().Add(m.clock)}
	return err
}

// Get implements bucket.Client.
func (m *Memory) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	if _, err := m.begin(ctx, "get", name); err != nil {
		return nil, err
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	o, there := m.objects[name]
	if !there {
		return nil, bucket.ErrNotFound
	}
	if n < 0 {
		n = int64(len(o.b)) - off
	}
	if off+n > int64(len(o.b)) {
		return nil, bucket.ErrDamaged
	}
	return bytes.Clone(o.b[off : off+n]), nil
}

// Stat implements bucket.Client.
func (m *Memory) Stat(ctx context.Context, name string) (bucket.Info, error) {
	if _, err := m.begin(ctx, "stat", name); err != nil {
		return bucket.Info{}, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	o, there := m.objects[name]
	if !there {
		return bucket.Info{}, bucket.ErrNotFound
	}
	return bucket.Info{Name: name, Size: int64(len(o.b)), Changed: o.changed}, nil
}

// Delete implements bucket.Client.
func (m *Memory) Delete(ctx context.Context, name string) error {
	lost, err := m.begin(ctx, "delete", name)
	if err != nil && !lost {
		return err
	}
	m.Lose(name)
	return err
}

// List implements bucket.Client.
func (m *Memory) List(ctx context.Context, prefix string, f func(bucket.Info) error) error {
	if _, err := m.begin(ctx, "list", prefix); err != nil {
		return err
	}

	for _, name := range m.Names("") {
		m.mu.Lock()
		o, there := m.objects[name]
		m.mu.Unlock()
		if there && strings.HasPrefix(name, prefix) {
			if err := f(bucket.Info{Name: name, Size: int64(len(o.b)), Changed: o.changed}); err != nil {
				return err
			}
		}
	}

	return nil
}
