package protect

import (
	"context"
	"errors"

	"github.com/weirstor/weir/admin/api"
)

// ErrParked is the error of Source.Describe for a machine that is shut off, and whose disks can be
// read only after Opener.Open.
var ErrParked = errors.New("only its hypervisor can open it")

// Opener is a Source for which reading a parked machine is too expensive or intrusive to do in
// every round.
type Opener interface {
	// Open decides whether the round reads the parked machine. requested says that an operation
	// waits for the round.
	Open(ctx context.Context, requested bool) (Opening, error)
}

// Opening is the decision of an Opener.
type Opening struct {
	Close  func()           // ends the access to the disks; nil if the round is left out
	Period api.ParkedPeriod // in which the machine has not changed
	Soon   bool             // the disks will be opened shortly, unless the machine starts
}

// errNoRound means that a parked machine needs no round.
var errNoRound = errors.New("the machine is parked")

// describe calls Source.Describe, and opens a parked machine if that is due. Unless it fails, the
// caller calls done after the round.
func (l *loop) describe(ctx context.Context, requested bool) (_ Machine, done func(), _ error) {
	m, err := l.Source.Describe(ctx)
	opener, ok := l.Source.(Opener)
	if !ok || !errors.Is(err, ErrParked) {
		l.noteParked(api.ParkedPeriod{})
		return m, func() {}, err
	}

	opening, err := opener.Open(ctx, requested)
	l.noteParked(opening.Period)

	switch {
	case err != nil:
		return m, nil, err
	case opening.Soon:
		return m, nil, errPostponed
	case opening.Close == nil:
		return m, nil, errNoRound
	}

	if m, err = l.Source.Describe(ctx); err != nil {
		opening.Close()
	}

	m.MayRestart = false // the Opener has waited for that
	return m, opening.Close, err
}

// noteParked records a period for the next report. The zero value ends the latest one, which still
// counts until the next round is committed.
func (l *loop) noteParked(p api.ParkedPeriod) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.Since.IsZero() {
		l.parked.Reason = ""
	} else {
		l.parked = p
	}
}
