package vmrestore

import (
	"context"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// UndoLog makes Sync save all that it overwrites, so that Rollback needs no cluster. A nil UndoLog
// saves nothing.
type UndoLog struct {
	*Checkpoints
	Saving
	// Commit stores the checkpoints durably. After a successful Sync, the caller commits them with
	// the result, and deletes the earlier Latest. After an error, it loads them again.
	Commit func() error
}

// Checkpoints are the states to which a guarded domain can return. Either may be nil.
type Checkpoints struct {
	Original *Checkpoint `json:"original,omitempty"` // before the guard
	Latest   *Checkpoint `json:"latest,omitempty"`   // after the last successful Sync
}

// Checkpoint is a state of a domain, as docs/dev/formats/failback.md specifies.
type Checkpoint struct {
	Definition string                 `json:"definition"`
	Images     map[string]*savedImage `json:"images"` // by vm.Storage.Source; nil for a drive that no Sync has compared
	TPM        string                 `json:"tpm,omitempty"`
	TPMState   []byte                 `json:"tpm_state,omitempty"` // encrypted; empty if the file did not exist
}

// savedImage is the content of an image at a Checkpoint: the blocks in its logs, and the image's
// own blocks elsewhere.
type savedImage struct {
	Size   int64       `json:"size"`
	Stamp  string      `json:"stamp,omitempty"`
	Volume ident.UUID  `json:"volume"`
	Hashed int64       `json:"hashed"` // State is the hash of this many bytes, taken as the content of Volume
	State  leaf.State  `json:"state"`
	Scheme leaf.Scheme `json:"scheme,omitzero"` // of State
	Logs   []*blockLog `json:"logs,omitempty"`  // a new one begins when the operator names another directory

	blocks *roaring64.Bitmap // those in Logs; nil until they were read
}

func newCheckpoint(definition string) (*Checkpoint, error) {
	root, err := virt.ParseXML(definition)
	if err != nil {
		return nil, err
	}
	c := &Checkpoint{Images: map[string]*savedImage{}}
	for _, x := range (domain{root: root}).storageElements() {
		setGuard(x, "")
		c.Images[vm.StorageOf(x).Source] = nil
	}
	c.Definition = root.String()
	return c, nil
}

func (c *Checkpoint) has(d *disk) (found bool) {
	if c != nil {
		_, found = c.Images[d.storage.Source]
	}
	return found
}

func (c *Checkpoint) add(d *disk, size int64, state leaf.State) {
	c.Images[d.storage.Source] = &savedImage{
		Size:   size,
		Stamp:  stampOf(d.chain),
		Volume: ident.UUID(d.Volume.GetVolume()),
		Hashed: d.Volume.GetSize(),
		State:  state,
		Scheme: d.source.Scheme(),
	}
}

// Delete removes the files of c, which may be nil.
func (c *Checkpoint) Delete() {
	if c == nil {
		return
	}
	for _, image := range c.Images {
		if image == nil {
			continue
		}
		for _, log := range image.Logs {
			_ = os.Remove(log.Path) // a file that remains only takes up space
		}
	}
}

// begin precedes the first change to the definition.
func (u *UndoLog) begin(j *job) (err error) {
	if u == nil {
		return nil
	}

	before := *u.Checkpoints
	if !j.Guarded {
		u.Original.Delete()
		u.Latest.Delete()
		if *u.Checkpoints = (Checkpoints{}); !j.Missing {
			u.Original, err = newCheckpoint(j.domain.text)
		}
	}

	u.Original, u.Latest = u.Original.unlessLost(j), u.Latest.unlessLost(j)
	if err != nil || before == *u.Checkpoints {
		return err
	}
	return u.Commit()
}

// unlessLost returns c, or deletes it if the job replaces one of its disks, which is missing or
// damaged.
func (c *Checkpoint) unlessLost(j *job) *Checkpoint {
	if slices.ContainsFunc(j.disks, func(d *disk) bool { return d.action == api.RestoreCreate && d.Name != vm.NVRAMDisk && c.has(d) }) {
		c.Delete()
		return nil
	}
	return c
}

// preserve durably saves the TPM's state, and the blocks that writing the compared disks would
// change.
func (u *UndoLog) preserve(ctx context.Context, j *job, disks []*disk, progress progressFunc) error {
	if u == nil {
		return nil
	}

	key, err := logCipher(u.KeyFile)
	if err != nil {
		return err
	}

	for _, c := range []*Checkpoint{u.Original, u.Latest} {
		if err := c.preserveTPM(j, key); err != nil {
			return fmt.Errorf("saving the state of the TPM: %w", err)
		}

		for _, d := range disks {
			if !c.has(d) || d.action == api.RestoreCreate {
				continue
			}
			if c.Images[d.storage.Source] == nil { // the first comparison of an image is a full one
				c.add(d, d.chain.Size, d.difference.Found)
			}
			if err := u.preserveDisk(ctx, j, d, c.Images[d.storage.Source], key, progress); err != nil {
				return fmt.Errorf("saving disk %s: %w", d.Name, err)
			}
		}
	}

	return u.Commit()
}

func (c *Checkpoint) preserveTPM(j *job, key cipher.AEAD) error {
	if c == nil || c.TPM != "" || j.platform.state == nil {
		return nil
	}
	state, err := os.ReadFile(string(j.platform.tpm))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if c.TPM = string(j.platform.tpm); len(state) > 0 {
		c.TPMState = key.Seal(nil, nil, state, nil)
	}
	return nil
}

func (u *UndoLog) preserveDisk(ctx context.Context, j *job, d *disk, saved *savedImage, key cipher.AEAD, progress progressFunc) error {
	if saved.blocks == nil {
		_ = saved.read(key, func(target.Range, []byte) error { return nil }) // a damaged log prevents only a Rollback
	}

	blocks := roaring64.New()
	for r := range d.difference.Ranges() {
		addBlocks(blocks, r)
	}

	if d.newSize < d.chain.Size {
		addBlocks(blocks, target.Range{Off: d.newSize, Len: d.chain.Size - d.newSize})
	}

	blocks.AndNot(saved.blocks)
	var set ranges.Set
	for i := blocks.Iterator(); i.HasNext(); {
		off := int64(i.Next()) * leaf.BlockSize
		set.Add(off, min(leaf.BlockSize, saved.Size-off))
	}

	if len(set) == 0 {
		return nil
	}

	image, err := j.read(ctx, d)
	if err != nil {
		return err
	}

	log, err := u.logOf(ctx, j, d, saved)
	if err != nil {
		return err
	}

	done, total := int64(0), set.Len()
	saved.blocks.Or(blocks)
	return log.append(key, image, set, func(n int64) {
		done += n
		progress.report("saving", d, done, total)
	})
}

// logOf returns the log that gets the next blocks. A new one is committed first, so that a crash
// leaves no unknown file.
func (u *UndoLog) logOf(ctx context.Context, j *job, d *disk, saved *savedImage) (*blockLog, error) {
	dir, err := u.directory(ctx, j, d)
	if err != nil {
		return nil, err
	}
	if n := len(saved.Logs); n > 0 && filepath.Dir(saved.Logs[n-1].Path) == dir {
		return saved.Logs[n-1], nil
	}

	if err := virt.CreateDirectory(dir); err != nil {
		return nil, err
	}

	name := fmt.Sprintf("%s.undo-%.8s", filepath.Base(d.storage.Place()), rand.Text())
	log := &blockLog{Path: filepath.Join(dir, name)}
	saved.Logs = append(saved.Logs, log)
	return log, u.Commit()
}

func addBlocks(blocks *roaring64.Bitmap, r target.Range) {
	blocks.AddRange(uint64(r.Off/leaf.BlockSize), uint64(blockdiff.Blocks(r.End())))
}

// read is like blockLog.read for all logs, and sets s.blocks.
func (s *savedImage) read(key cipher.AEAD, visit func(target.Range, []byte) error) error {
	s.blocks = roaring64.New()
	for _, log := range s.Logs {
		if err := log.read(key, func(r target.Range, data []byte) error {
			addBlocks(s.blocks, r)
			return visit(r, data)
		}); err != nil {
			return err
		}
	}
	return nil
}

// advance makes the result of a successful job the latest checkpoint.
func (u *UndoLog) advance(j *job) (err error) {
	if u == nil {
		return nil
	}
	if u.Latest, err = newCheckpoint(j.domain.root.String()); err != nil {
		return err
	}
	for _, d := range j.disks {
		u.Latest.add(d, d.newSize, d.source.State())
	}
	return nil
}
