package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"
	"unicode"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/lab/demo/trace"
	"github.com/weirstor/weir/intercept/leaf"
)

const (
	inFlight       = 16  // concurrent writes, as a kernel would issue them
	updateWrites   = 200 // blocks that one round of small updates touches
	updateBytes    = 8   // bytes that change in each
	editedBlocks   = 100 // blocks of text in which a paragraph is replaced
	paragraphBytes = 1000
	block          = 4096
)

// write is one request to the NBD server.
type write struct {
	off  int64
	data []byte
}

// replay writes the recorded steps. After each, it waits for the standby disk to catch up and
// records the cost.
func (d *demo) replay(ctx context.Context, r *trace.Reader) error {
	name := ""
	var batch []write
	for {
		rec, err := r.Next()
		if err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("recorded work: %w", err)
		}

		if err != nil || rec.Step != "" {
			if err := d.step(ctx, name, batch); err != nil {
				return err
			}
			if rec.Step == deleteStep {
				if err := d.awaitNextSecond(ctx); err != nil {
					return err
				}
			}
			name, batch = rec.Step, nil
		}

		if err != nil {
			return nil
		}

		if rec.Data != nil {
			copy(d.truth[rec.Off:], rec.Data)
			batch = append(batch, write{rec.Off, d.truth[rec.Off : rec.Off+int64(len(rec.Data))]})
		}
	}
}

// editText replaces a paragraph in some blocks of text, and then saves those blocks again without a
// change. The recorded steps have hardly any changes of these two classes.
func (d *demo) editText(ctx context.Context) error {
	rng := rand.New(rand.NewPCG(2, 2))
	var batch []write
	for off := int64(0); off < int64(len(d.truth)) && len(batch) < editedBlocks; off += block {
		p := d.truth[off : off+block]
		if bytes.ContainsFunc(p, isNotProse) {
			continue
		}
		words := bytes.Fields(p)
		rng.Shuffle(len(words), func(i, j int) { words[i], words[j] = words[j], words[i] })
		copy(p[paragraphBytes:2*paragraphBytes], bytes.Join(words, []byte(" ")))
		batch = append(batch, write{off, p})
	}

	if err := d.step(ctx, "new paragraphs", batch); err != nil {
		return err
	}
	return d.step(ctx, "save without changes", batch)
}

func isNotProse(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsSpace(r) }

// update changes a few bytes in many blocks and writes those blocks in full, as a database does.
func (d *demo) update(ctx context.Context) error {
	if d.opt.Rounds == 0 {
		return nil
	}

	used := d.usedBlocks()
	rng := rand.New(rand.NewPCG(1, 1))
	s := Step{Name: "small updates"}
	began := time.Now()

	for range d.opt.Rounds {
		batch := d.round(rng, used)
		if err := d.send(ctx, batch); err != nil {
			return fmt.Errorf("small updates: %w", err)
		}
		s.count(batch)
	}

	s.WriteSeconds = time.Since(began).Seconds()
	d.report.UpdatesPerSecond = float64(s.Writes) / s.WriteSeconds
	return d.follow(ctx, s)
}

// usedBlocks returns the offsets of blocks that hold data.
func (d *demo) usedBlocks() []int64 {
	var used []int64
	for off := int64(0); off < int64(len(d.truth)); off += block {
		if d.truth[off+block/2] != 0 {
			used = append(used, off)
		}
	}
	return used
}

// round changes a few bytes in some of the used blocks and returns the writes of whole blocks that
// this takes.
func (d *demo) round(rng *rand.Rand, used []int64) []write {
	batch := make([]write, 0, updateWrites)
	for _, i := range rng.Perm(len(used))[:min(updateWrites, len(used))] {
		p := d.truth[used[i] : used[i]+block]
		at := rng.IntN(block - updateBytes)
		for j := range updateBytes {
			p[at+j] = byte(rng.Uint32())
		}
		batch = append(batch, write{used[i], p})
	}
	return batch
}

// step writes batch, waits for the standby disk to catch up and records the cost.
func (d *demo) step(ctx context.Context, name string, batch []write) error {
	if name == "" {
		return nil
	}
	s := Step{Name: name}
	s.count(batch)
	began := time.Now()
	if err := d.send(ctx, batch); err != nil {
		return fmt.Errorf("step %s: %w", name, err)
	}
	s.WriteSeconds = time.Since(began).Seconds()
	return d.follow(ctx, s)
}

// follow waits until the standby disk has applied the writes of s, and adds s to the report.
func (d *demo) follow(ctx context.Context, s Step) error {
	w, err := d.system.API().Worker.Wait(ctx, volume, func(api.Progress) {})
	if err != nil {
		return fmt.Errorf("step %s: waiting for the disk: %w", s.Name, err)
	}
	d.committed = w.Point.End
	s.CatchUpSeconds = w.Seconds
	s.WireBytes = d.report.newWire(d.system.API().Overview.Status())
	d.report.Steps = append(d.report.Steps, s)
	d.say("%s", stepRow(s.title(), s.HostBytes, s.WireBytes))
	return nil
}

func (s *Step) count(batch []write) {
	s.Writes += len(batch)
	for _, w := range batch {
		if !leaf.IsZero(w.data) { // zeroing must not count as a saving
			s.HostBytes += uint64(len(w.data))
		}
	}
}

// send writes batch with inFlight requests at a time and flushes.
func (d *demo) send(ctx context.Context, batch []write) error {
	work := make(chan write)
	errs := make([]error, inFlight)
	var wg sync.WaitGroup
	for i := range inFlight {
		wg.Go(func() {
			for w := range work {
				if errs[i] == nil {
					errs[i] = d.nbd.WriteAt(w.data, w.off, false)
				}
			}
		})
	}

	for _, w := range batch {
		if ctx.Err() != nil {
			break
		}
		work <- w
	}

	close(work)
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("NBD write: %w", err)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := d.nbd.Flush(); err != nil {
		return fmt.Errorf("NBD flush: %w", err)
	}
	return nil
}
