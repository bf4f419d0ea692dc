package seed

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/transfer/importer"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

// The files in the directory of a seed. The record is written last.
const (
	leavesFile   = "leaves"
	unpackedFile = "unpacked"
	recordFile   = "seed.json"
)

// Options configure a Set.
type Options struct {
	Dir       string
	Memory    int64 // bytes for reading archives
	Shared    bool  // a seed that names no gateway serves all of them
	Encrypted bool  // Dir must hold no plain content
	Now       func() time.Time
	Event     func(level, kind, text string)
}

// Set holds the seeds of a daemon. It is safe for concurrent use.
type Set struct {
	opt    Options
	budget *importer.Budget

	mu     sync.Mutex
	seeds  map[uint64]*seed
	lastID uint64
	chosen map[ident.VolumeID]*seed // the results of Closest; replaced when the seeds change
}

// record is the stored description of a seed.
type record struct {
	api.SeedAdd
	Stamp    string  `json:"stamp,omitempty"` // see stampOf
	Unpacked bool    `json:"unpacked,omitempty"`
	Blocks   int64   `json:"blocks"`  // that are not zero
	Samples  []int64 `json:"samples"` // a random sample of those blocks

	// Set.mu guards these fields.
	UsedBytes int64            `json:"used_bytes"`
	LastUse   time.Time        `json:"last_use"`
	Hits      map[string]int64 `json:"hits"` // by the ID of a volume, until its first copy is complete
}

type seed struct {
	record
	id      uint64
	dir     string
	image   *image
	unsaved bool // guarded by Set.mu
}

// NewSet returns a Set that is empty until Load.
func NewSet(opt Options) *Set {
	return &Set{opt: opt, budget: importer.NewBudget(opt.Memory), seeds: map[uint64]*seed{}}
}

// Load reads the records, and removes the seeds that are unfinished or damaged. It must precede
// Add.
func (s *Set) Load() {
	s.mu.Lock()
	defer s.mu.Unlock()

	entries, _ := os.ReadDir(s.opt.Dir) // Add creates the directory, and reports its errors
	for _, entry := range entries {
		id, err := strconv.ParseUint(entry.Name(), 10, 64)
		if err != nil {
			continue
		}
		s.lastID = max(s.lastID, id)
		d := s.newSeed(id)
		if err := d.load(); err != nil {
			s.opt.Event("warning", "seed.removed", fmt.Sprintf("seed %d was unfinished or damaged, and is removed; add its image again: %v", id, errors.Join(err, os.RemoveAll(d.dir))))
			continue
		}
		s.seeds[id] = d
	}
}

func (s *Set) newSeed(id uint64) *seed {
	d := &seed{id: id, dir: filepath.Join(s.opt.Dir, strconv.FormatUint(id, 10))}
	d.image = &image{
		open: d.open,
		report: func(err error) {
			s.opt.Event("warning", "seed.unreadable", fmt.Sprintf("seed %d cannot be read, so its data crosses the link: %v", id, err))
		},
	}
	return d
}

func (d *seed) path(name string) string { return filepath.Join(d.dir, name) }

func (d *seed) load() error {
	_, noLeaves := os.Stat(d.path(leavesFile))
	b, err := os.ReadFile(d.path(recordFile))
	if err != nil {
		return err
	}
	if noLeaves != nil {
		return noLeaves
	}

	return json.Unmarshal(b, &d.record)
}

func (d *seed) save() error { return durable.ReplaceJSON(d.path(recordFile), d.record) }

// all returns the seeds in the order of their IDs.
func (s *Set) all() []*seed {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.allLocked()
}

func (s *Set) allLocked() []*seed {
	return slices.SortedFunc(maps.Values(s.seeds), func(a, b *seed) int { return cmp.Compare(a.id, b.id) })
}

// List describes the seeds.
func (s *Set) List() []api.Seed {
	list := []api.Seed{}
	for _, d := range s.all() {
		list = append(list, s.describe(d))
	}
	return list
}

func (s *Set) describe(d *seed) api.Seed {
	s.mu.Lock()
	defer s.mu.Unlock()

	out := api.Seed{
		ID:        strconv.FormatUint(d.id, 10),
		Source:    d.Source,
		Gateway:   d.Gateway,
		DataBytes: d.Blocks * blockSize,
		UsedBytes: d.UsedBytes,
		Unpacked:  d.Unpacked,
		Expires:   d.LastUse.Add(lifetime),
	}

	if err := d.image.problem(); err != nil {
		out.Problem = err.Error()
	}
	return out
}

// CheckNotSeed refuses the source of a seed as a standby disk, whose lock would keep the seed from
// being read.
func (s *Set) CheckNotSeed(path string) error {
	for _, d := range s.all() {
		if filepath.Clean(path) == filepath.Clean(d.Source) || sameDevice(path, d.Source) {
			return fmt.Errorf("%s is seed %d; %s", path, d.id,
				api.Step("add it as a standby disk when the first copy is complete, or first run", fmt.Sprintf("weir seed delete %d", d.id)))
		}
	}
	return nil
}

// sameDevice examines only paths in /dev, because the file system of a carried disk may hang.
func sameDevice(a, b string) bool {
	if !strings.HasPrefix(a, "/dev/") || !strings.HasPrefix(b, "/dev/") {
		return false
	}
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}

// Delete removes a seed, and closes its image.
func (s *Set) Delete(id string) error {
	number, _ := strconv.ParseUint(id, 10, 64) // no seed has the ID 0
	s.mu.Lock()
	defer s.mu.Unlock()
	if d := s.seeds[number]; d != nil {
		return s.removeLocked(d)
	}
	return api.WithAdvice(fmt.Errorf("%w: there is no seed %q", api.ErrNotFound, id), api.Step("to see the seeds", "weir seed list"))
}

func (s *Set) removeLocked(d *seed) error {
	delete(s.seeds, d.id)
	s.chosen = nil
	d.image.close()
	return os.RemoveAll(d.dir)
}

// Close saves the records, and closes the images.
func (s *Set) Close() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.seeds {
		if d.image.close(); d.unsaved {
			saveErr := d.save()
			err = errors.Join(err, saveErr)
		}
	}
	return err
}
