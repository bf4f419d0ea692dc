package pair

import (
	"cmp"

	"github.com/weirstor/weir/target/release"
)

// SetMayGoBack sets the function that reports whether this computer may run another version after
// its next restart. It must not block.
func (s *Supervisor) SetMayGoBack(f func() bool) { s.mayGoBack.Store(&f) }

// settled reports whether this member stays at its release.
func (s *Supervisor) settled() bool {
	mayGoBack := s.mayGoBack.Load()
	return mayGoBack != nil && !(*mayGoBack)()
}

// PartnerMayGoBack reports whether there is a partner that runs a release without keyed leaves, may
// return to one, or is unreachable. It does not block.
func (s *Supervisor) PartnerMayGoBack() bool {
	seen := s.seen.Load()
	other, _ := seen.partnerReports()
	return seen.state.isMember() && seen.state.hasPartner() && !other.Settled
}

// checkHello refuses a partner whose release does not work with this one, or cannot open the data.
func (s *Supervisor) checkHello(h *hello) error {
	if h.Release == "" && s.opt.IsKeyed() {
		return release.Unkeyed("gateway " + h.Name)
	}
	return release.Check("gateway "+h.Name, cmp.Or(h.Release, h.Version))
}
