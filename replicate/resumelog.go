package replicate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
)

// progressInterval is the least time between two saves of an upload's progress. A shorter epoch
// writes nothing.
const progressInterval = time.Second

var _ codec.ResumeLog = (*resumeLog)(nil)

// resumeLog saves the progress of one attempt to upload an epoch in the group's directory
// (docs/dev/formats/resume.md). It is safe for concurrent use.
type resumeLog struct {
	shipper  *Shipper
	epoch    *intercept.Epoch
	previous ident.Point
	term     uint64
	resuming bool // an earlier attempt may have uploaded packs

	mu      sync.Mutex
	records [][]byte // a resumeStart, and a codec.Mark for each pack that was made
	saved   int      // records
	savedAt time.Time
	warned  bool
}

// resumeStart is the first record of a resumeLog.
type resumeStart struct {
	Previous string `json:"previous"` // the digest of the point that the packs build on
	codec.Layout
}

func (s *Shipper) newResumeLog(e *intercept.Epoch, previous ident.Point, term uint64) *resumeLog {
	return &resumeLog{shipper: s, epoch: e, previous: previous, term: term, resuming: s.resuming, savedAt: time.Now()}
}

func (l *resumeLog) previousDigest() string { return fmt.Sprintf("%x", l.previous.Digest[:]) }

// Earlier implements codec.ResumeLog.
func (l *resumeLog) Earlier(ctx context.Context) (codec.Layout, []codec.Mark, error) {
	if !l.resuming {
		return codec.Layout{}, nil, nil
	}

	opt := &l.shipper.opt
	start, marks := decodeResumeLog(opt.Group.SavedProgress())
	if start.Previous != l.previousDigest() || len(marks) == 0 {
		return codec.Layout{}, nil, nil
	}

	refs := make([]pack.Ref, len(marks))
	for i, mark := range marks {
		refs[i] = mark.Pack
	}

	// A refusal of the earlier pack does not end this attempt, which may make a smaller one.
	stored, err := opt.Provider.StoredPacks(ctx, opt.Group.ID(), l.term, refs...)
	if err != nil && !isRefusal(err) {
		return codec.Layout{}, nil, fmt.Errorf("asking for the packs of an interrupted upload: %w", err)
	}
	return start.Layout, marks[:stored], nil
}

// decodeResumeLog decodes records up to the first invalid one.
func decodeResumeLog(records [][]byte) (start resumeStart, marks []codec.Mark) {
	if len(records) == 0 || json.Unmarshal(records[0], &start) != nil {
		return resumeStart{}, nil
	}

	for _, record := range records[1:] {
		var mark codec.Mark
		if json.Unmarshal(record, &mark) != nil {
			break
		}
		marks = append(marks, mark)
	}
	return start, marks
}

// Begin implements codec.ResumeLog. The kept marks are added in the same step, so that no save can
// replace the earlier record by a shorter one.
func (l *resumeLog) Begin(layout codec.Layout, kept []codec.Mark) {
	l.mu.Lock()
	defer l.mu.Unlock()

	start, _ := json.Marshal(resumeStart{Previous: l.previousDigest(), Layout: layout}) // cannot fail for this type
	l.records = append(l.records, start)
	for _, mark := range kept {
		l.addLocked(mark)
	}
}

// Add implements codec.ResumeLog.
func (l *resumeLog) Add(mark codec.Mark) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.addLocked(mark)
}

func (l *resumeLog) addLocked(mark codec.Mark) {
	record, _ := json.Marshal(mark) // cannot fail for this type
	l.records = append(l.records, record)
}

// saveIfDue is called when the provider has stored a pack. The records include the packs that are
// still on their way, so the saved ones are normally ahead of the provider.
func (l *resumeLog) saveIfDue() {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.saved == len(l.records) || time.Since(l.savedAt) < l.shipper.progressInterval {
		return
	}

	// An epoch that is packaged ahead is refused until it becomes the current one.
	opt := &l.shipper.opt
	err := opt.Group.SaveProgress(l.epoch, l.records, l.saved)
	if errors.Is(err, intercept.ErrArgument) {
		return
	}

	l.savedAt = time.Now()
	if err == nil {
		l.saved = len(l.records)
	} else if !l.warned {
		l.warned = true
		opt.Logger.Warn("the progress of an upload was not saved; no data is affected, but a restart sends more again",
			"group", opt.GroupName, "err", err)
	}
}
