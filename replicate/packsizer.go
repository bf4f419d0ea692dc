package replicate

import "time"

// resendTimeMax is the longest time for which an epoch with large packs is expected to be sent.
const resendTimeMax = 8 * time.Second

// packSizer chooses between large packs, which cost the nodes less, and small ones, of which a
// broken connection loses less.
//
// An epoch gets large packs only if the link is known to carry all of it within resendTimeMax. All
// other epochs get the same small size whatever the rate is, so that a repeated attempt cuts its
// packs in the same way.
type packSizer struct {
	carried func() int64 // Options.Carried

	// At the start of the previous epoch. Idle time since then lowers the rate, which is the safe side.
	at    time.Time
	bytes int64
}

// small implements codec.Options.SmallPacks.
func (p *packSizer) small(epochBytes int64) bool {
	now, carried := time.Now(), p.carried()
	rate := float64(carried-p.bytes) / max(now.Sub(p.at), time.Second).Seconds()
	p.at, p.bytes = now, carried
	return float64(epochBytes) > rate*resendTimeMax.Seconds()
}
