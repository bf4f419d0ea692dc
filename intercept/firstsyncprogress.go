package intercept

import "slices"

// Transfer is the progress of an epoch on its way to the provider.
type Transfer struct {
	Done      float64 // the fraction of the epoch that has arrived
	PerSecond float64 // the fraction that arrives in a second at present; 0: unknown
}

// pieceTransfer is a piece whose epoch is being sent.
type pieceTransfer struct {
	*piece
	progress func() Transfer
}

// TrackTransfer lets FirstSyncProgress count the part of e that has reached the provider before e
// is committed. progress must be safe for concurrent use, also after the commit.
func (g *Group) TrackTransfer(e *Epoch, progress func() Transfer) {
	g.firstSyncs.Lock()
	defer g.firstSyncs.Unlock()

	for _, p := range e.pieces {
		// Any piece but the one that p continues was committed, or was given back.
		others := slices.DeleteFunc(slices.Clone(p.sync.sending), func(t pieceTransfer) bool { return t.next != p.before })
		p.sync.sending = append(others, pieceTransfer{p, progress})
	}
}

// FirstSyncProgress is like FirstSync, but is meant for display. It counts uncommitted bytes as sent
// once they have reached the provider, and uses the present rate while a piece takes long.
func (v *Volume) FirstSyncProgress() (FirstSync, bool) {
	out, going := v.FirstSync()
	s := v.group.firstSyncs
	s.Lock()
	f := s.volumes[v.number]
	if !going || f == nil {
		s.Unlock()
		return out, going
	}
	sending, estimate := f.sending, f.estimate
	s.Unlock()

	uncommitted := out.Left
	var dataRate float64 // bytes per second, without empty space
	for _, piece := range sending {
		if piece.next.Bytes() >= uncommitted {
			continue
		}

		transfer := piece.progress()
		out.Left = max(out.Left-int64(transfer.Done*float64(piece.bytes)), piece.next.Bytes())
		if dataRate == 0 && transfer.PerSecond > 0 && piece.zeroBytes < piece.bytes {
			out.Rate = transfer.PerSecond * float64(piece.bytes)
			dataRate = transfer.PerSecond * float64(piece.bytes-piece.zeroBytes)
		}
	}

	out.SecondsLeft = estimate.secondsLeft(out.Left)
	if dataRate > 0 {
		zeroes := float64(out.Left) * estimate.zeroShare
		out.SecondsLeft = (float64(out.Left) - zeroes) / dataRate
		if estimate.zeroRate > 0 {
			out.SecondsLeft += zeroes / estimate.zeroRate
		}
	}
	return out, true
}
