package seed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/transfer/importer"
	"github.com/weirstor/weir/intercept/durable"
)

// Add reads an image, and makes it a seed in place of any with the same source. It does not read a
// file again that is unchanged. The errors include those of package importer. After an error,
// nothing remains.
func (s *Set) Add(ctx context.Context, in api.SeedAdd, report func(api.Progress)) (api.Seed, error) {
	stamp := stampOf(in.Source)
	for _, d := range s.all() {
		if d.SeedAdd == in && stamp != "" && d.Stamp == stamp && d.image.problem() == nil {
			s.noteUse(d, 0)
			return s.describe(d), nil
		}
		if d.Source == in.Source { // a device can be opened only once
			d.image.closeIfIdle(0)
		}
	}

	s.mu.Lock()
	s.lastID++
	d := s.newSeed(s.lastID)
	s.mu.Unlock()

	d.SeedAdd, d.Stamp = in, stamp
	if err := s.create(ctx, d, report); err != nil {
		return api.Seed{}, errors.Join(err, os.RemoveAll(d.dir))
	}
	return s.describe(d), s.insert(d)
}

// create writes the files of d.
func (s *Set) create(ctx context.Context, d *seed, report func(api.Progress)) error {
	if err := (durable.Files{}).MkdirAll(d.dir); err != nil {
		return err
	}

	report(api.Progress{What: "examining " + d.Source})
	opt := importer.Options{Format: d.Format, Others: d.Others, Scratch: d.dir, InPlace: s.opt.Encrypted}
	src, release, err := s.budget.Open(ctx, opt, d.Source, func(bool) {})
	if err != nil {
		return err
	}
	defer release()
	defer src.Close()

	d.Unpacked = importer.IsPacked(src)
	w, err := newWriter(d, src.Size())
	if err != nil {
		return err
	}

	err = importer.Copy(ctx, w, src, func(done, total int64) {
		report(api.Progress{What: "reading " + d.Source, Done: done, Total: total, Unit: "bytes"})
	})
	if err := cmp.Or(err, w.close()); err != nil {
		return err
	}
	if d.Blocks == 0 {
		return fmt.Errorf("%w: %s holds only zeroes, which never cross the link", api.ErrInvalid, d.Source)
	}

	d.LastUse = s.opt.Now()
	return d.save()
}

func (s *Set) insert(d *seed) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, earlier := range s.seeds {
		if earlier.Source == d.Source {
			err = errors.Join(err, s.removeLocked(earlier))
		}
	}
	s.seeds[d.id], s.chosen = d, nil
	return err
}

// stampOf returns a text that changes when the file of a source is written. It is empty if the
// source is not a regular file.
func stampOf(source string) string {
	file, _ := importer.Split(source)
	if st, err := os.Stat(file); err == nil && st.Mode().IsRegular() {
		return fmt.Sprint(st.Size(), st.ModTime().UnixNano())
	}
	return ""
}

// open opens the content of d for random reads.
func (d *seed) open(ctx context.Context) (importer.Source, error) {
	if d.Unpacked {
		return importer.Options{Format: "raw"}.Open(ctx, d.path(unpackedFile))
	}
	if stamp := stampOf(d.Source); stamp != "" && stamp != d.Stamp {
		return nil, fmt.Errorf("%s has changed; add it again", d.Source)
	}
	return importer.Options{Format: d.Format, Others: d.Others, InPlace: true, Verified: true}.Open(ctx, d.Source)
}
