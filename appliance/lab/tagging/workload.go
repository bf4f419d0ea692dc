package tagging

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/appliance/lab/recording"
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
)

const (
	suffix = ".writes"

	// setupEpochs is the number of epochs with which a recording creates its file system and its
	// first files. They are neither trained on nor evaluated.
	setupEpochs = 2
)

// workload is a recording with the results of packaging it.
type workload struct {
	name   string
	epochs []epoch
}

type epoch struct {
	writes recording.Epoch
	labels []label
	layout *classify.Map // with which the epoch was packaged
	sent   int64         // pack bytes
}

// label is the outcome of a part of a write that no later write of its epoch has replaced.
type label struct {
	classify.Outcome
	write int // index into the epoch's writes
}

// eachWorkload packages the recordings in dir, one at a time.
func eachWorkload(ctx context.Context, dir string, use func(*workload)) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	for _, f := range files {
		name, ok := strings.CutSuffix(f.Name(), suffix)
		if !ok {
			continue
		}
		w, path := &workload{name: name}, filepath.Join(dir, f.Name())
		if err := w.load(ctx, path); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		use(w)
	}

	return nil
}

func (w *workload) load(ctx context.Context, path string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	epochs, err := recording.Decode(b)
	if err != nil {
		return err
	}

	before, after := volume{}, volume{}
	encoder := codec.NewEncoder(codec.Options{WarmBytes: -1})

	c := codec.VolumeChange{
		Volume: ident.VolumeID{UUID: ident.UUID{1}},
		Size:   recording.VolumeBytes,
		Old:    before,
		New:    after,
	}

	for _, writes := range epochs {
		after.apply(writes)
		e, err := packageEpoch(ctx, encoder, c, writes)
		if err != nil {
			return err
		}
		w.epochs = append(w.epochs, e)
		before.apply(writes)
	}

	return nil
}

// packageEpoch labels the writes that lead from c.Old to c.New.
func packageEpoch(ctx context.Context, encoder *codec.Encoder, c codec.VolumeChange, writes recording.Epoch) (epoch, error) {
	layout, err := classify.ReadMap(c.New, c.Size)
	if err != nil {
		return epoch{}, err
	}

	c.Map = layout
	e, written := epoch{writes: writes, layout: layout}, extent.NewActive()
	for i, w := range writes {
		written.Insert(extent.Entry{Pos: wal.Pos(i), Payload: uint32(len(w.Data))}, w.Off, w.Len)
	}

	entries := written.Append(nil, 0, c.Size)
	for _, x := range entries {
		c.Extents = append(c.Extents, codec.Extent{Off: x.Off, Len: int64(x.Len), Zero: x.Zero()})
	}

	count := func(p pack.Pack) error {
		e.sent += int64(p.Size)
		return nil
	}

	if _, err := encoder.Encode(ctx, []codec.VolumeChange{c}, count); err != nil {
		return epoch{}, err
	}

	for o := range encoder.Outcomes(&c) {
		for entries[0].End() <= o.Off {
			entries = entries[1:]
		}
		e.labels = append(e.labels, label{o, int(entries[0].Pos)})
	}

	encoder.Accept()
	return e, nil
}

// replay tags the writes from the epoch first onwards, as a gateway does that starts there. For
// each epoch after the setup, it calls seen before the tagger learns the outcomes. The epoch's
// labels then have their tags.
func (w *workload) replay(t *classify.Tagger, first int, seen func(*epoch)) {
	for n := first; n < len(w.epochs); n++ {
		if n > 0 {
			t.SetMap(w.epochs[n-1].layout)
		}

		e := &w.epochs[n]
		tags := make([]classify.Tag, len(e.writes))
		for i, x := range e.writes {
			if x.Data == nil {
				tags[i] = t.TagZero(x.Off, x.Len)
			} else {
				tags[i] = t.Tag(x.Data, x.Off)
			}
		}

		for i := range e.labels {
			e.labels[i].Tag = tags[e.labels[i].write]
		}

		if n >= setupEpochs && e.dataBytes() > 0 {
			seen(e)
		}

		t.Learn(e.outcomes)
	}
}

func (e *epoch) outcomes(yield func(classify.Outcome) bool) {
	for _, l := range e.labels {
		if !yield(l.Outcome) {
			return
		}
	}
}

// dataBytes returns the bytes that the epoch has written, without zeroes.
func (e *epoch) dataBytes() (n int64) {
	for _, l := range e.labels {
		if !l.Zero {
			n += l.Len
		}
	}
	return n
}
