package replicate

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
)

// packager turns a sealed epoch into packs and the commit that lists them. It keeps the state that
// outlives an epoch: the encoder's index of earlier content and each volume's file-system map. It
// is used by one goroutine.
type packager struct {
	encoder   *codec.Encoder
	maps      map[ident.VolumeID]*classify.Map
	ages      map[ident.VolumeID]int                     // epochs since the map was read
	learn     func(ident.VolumeID, *classify.Map)        // passes a new map to the write path's tagger
	calibrate func(*codec.Encoder, []codec.VolumeChange) // passes the results of an epoch to the taggers
	settings  *liveSettings
	tracer    tracer
	dedup     *epochDedup         // for the current epoch; nil: no deduplication
	resync    bool                // the epoch becomes a resync commit
	amend     func(*chain.Commit) // completes the commit; may be nil

	encodings map[ident.VolumeID]codec.EncodingCounts // statistics of the last packaged epoch
	scrambled map[ident.VolumeID]uint64               // bytes, also for the last epoch
}

// mapHeadBytes is the size of the area at the start of a volume that holds the partition table and
// the first superblock.
const mapHeadBytes = 2 << 20

// pack encodes the given volumes of e against the previous point, and passes each pack to put in
// stream order. states holds the state hashes at the previous point. The commit lists every volume
// of the group at the epoch's end.
func (p *packager) pack(ctx context.Context, e *intercept.Epoch, volumes []intercept.EpochVolume, previous ident.Point, group ident.GroupID,
	timeline ident.Timeline, states map[ident.VolumeID]leaf.State, put func(pack.Pack) error) (*chain.Commit, error) {
	sensitivity, traced := p.settings.current()
	changes := make([]codec.VolumeChange, len(volumes))
	for i, v := range volumes {
		changes[i] = p.change(v, states[v.ID])
		if _, partial := v.Old.(codec.Partial); partial {
			traced = nil // a trace compares encodings that need all old content
		}
		if p.dedup != nil {
			changes[i].Stored = p.dedup.forVolume(&changes[i])
		}
		if s, ok := sensitivity[v.ID]; ok {
			changes[i].Sensitivity = &s
		}
	}

	p.encoder.Record(nil)
	if traced != nil && !inFirstSync(volumes) { // the decisions of a first sync would fill the trace, and slow the sync down
		p.encoder.Record(traced)
	}

	sum, err := p.encoder.Encode(ctx, changes, put)
	if err != nil {
		return nil, fmt.Errorf("packaging the epoch that ends at %d: %w", e.End(), err)
	}
	if err := p.tracer.record(ctx, traced, e.SealedAt(), volumes, changes, sum.Packs); err != nil {
		return nil, fmt.Errorf("packaging the epoch that ends at %d: %w", e.End(), err)
	}

	p.calibrate(p.encoder, changes)
	c := newCommit(e, group, timeline, previous)
	c.Packs = sum.Packs

	if p.resync {
		c.MarkResync()
	}

	p.encodings = make(map[ident.VolumeID]codec.EncodingCounts)
	p.scrambled = make(map[ident.VolumeID]uint64)

	for i, v := range volumes {
		p.encodings[v.ID], p.scrambled[v.ID] = sum.Volumes[i].Encodings, sum.Volumes[i].Scrambled
		c.Volumes = append(c.Volumes, chain.VolumeState{
			Volume:    v.ID,
			Name:      v.Name,
			Size:      v.Size,
			BlockSize: v.BlockSize,
			State:     sum.Volumes[i].State,
			Scheme:    v.Scheme,
			Counts:    sum.Volumes[i].Counts,
			Partial:   v.Partial,
		})
	}

	if p.amend != nil {
		p.amend(c)
	}
	return c, nil
}

// newCommit returns the commit of e without packs and volumes.
func newCommit(e *intercept.Epoch, group ident.GroupID, timeline ident.Timeline, previous ident.Point) *chain.Commit {
	return &chain.Commit{
		Group:    group,
		Timeline: timeline,
		Previous: previous,
		First:    e.First(),
		End:      e.End(),
		Time:     e.SealedAt().UnixNano(),
		Name:     e.Name(),
	}
}

func codecExtents(list []intercept.Extent) []codec.Extent {
	out := make([]codec.Extent, len(list))
	for i, x := range list {
		out[i] = codec.Extent{Off: x.Off, Len: x.Len, Zero: x.Zero, Tag: x.Tag}
	}
	return out
}

func (p *packager) change(v intercept.EpochVolume, state leaf.State) codec.VolumeChange {
	ch := codec.VolumeChange{Volume: v.ID, Size: v.Size, Old: v.Old, New: v.New, State: state, Scheme: v.Scheme}
	if p.resync {
		ch.Old, ch.Whole = nil, true
	}
	if old, ok := v.Old.(*partialOld); ok && old.staging != nil {
		ch.Staging = old.staging
	}
	ch.Extents = codecExtents(v.Extents)
	ch.Map = p.fileSystemMap(v)
	return ch
}

// mapEpochs is the minimum number of epochs for which the map of a recognised file system is
// reused. A busy file system changes its group descriptors in every epoch, and scanning its
// directories takes many reads.
const mapEpochs = 16

// fileSystemMap returns the file-system map of v. It rereads the map if the epoch may have changed
// the layout, subject to mapEpochs.
func (p *packager) fileSystemMap(v intercept.EpochVolume) *classify.Map {
	m, known := p.maps[v.ID]
	p.ages[v.ID]++
	if known && (m.FileSystem() != "" && p.ages[v.ID] < mapEpochs || !touchesLayout(m, v.Extents)) {
		return m
	}

	fresh, err := classify.ReadMap(v.New, v.Size)
	if err != nil {
		return m // a stale map affects only classification, not replication
	}

	p.maps[v.ID], p.ages[v.ID] = fresh, 0
	if p.learn != nil {
		p.learn(v.ID, fresh)
	}
	return fresh
}

// touchesLayout reports whether the writes may have changed the layout of the volume.
func touchesLayout(m *classify.Map, written []intercept.Extent) bool {
	for _, x := range written {
		if x.Off < mapHeadBytes {
			return true
		}
		if m == nil {
			continue
		}
		if kind, _ := m.RegionAt(x.Off); kind == classify.Superblock || kind == classify.GroupDesc {
			return true
		}
	}

	return false
}
