package serve

import "testing"

// A plan goes to the standby site and back twice. The second failover is to an earlier point.
//
//weir:extra
func TestPlanFailsBack(t *testing.T) {
	s := newSites(t)
	s.joinSite()
	s.weir(s.p1, "recovery new site --set")
	s.weir(s.gw1, "snapshot create ds@first")

	for i, failover := range []string{"failover site", "failover site --at first"} {
		s.loseHome()
		s.weir(s.p1, failover)
		s.holds(s.uri(s.gw2, "ds"), 1)
		s.write(s.gw2, "ds", 2+i)
		s.gw1 = s.start(s.gw1.Spec)
		s.shows(s.gw1, "status", "weir failback")
		s.has(s.weir(s.p1, "failback site"), "weir failback --plan site")
		s.has(s.weir(s.gw1, "failback site --yes"), "done")
		s.holds(s.uri(s.gw1, "ds"), 2+i)
		s.shows(s.p1, "recovery check site", "plan site is ready")
		s.has(s.weir(s.gw1, "verify ds"), "equal")
		s.has(s.weir(s.p1, "pin list"), "nothing pins")
		s.shows(s.p1, "status", "(provider): ok")
	}
}

//weir:extra
func TestFailbackOfAnAmbiguousName(t *testing.T) {
	s := newSites(t)
	s.joinSite()
	s.weir(s.p1, "recovery new ds --set")
	s.loseHome()
	s.weir(s.p1, "failover --plan ds")
	s.refused(s.p1, "failback ds", "weir failback --plan ds", "weir failback gw1/main")
	s.has(s.weir(s.p1, "failback gw1/main"), "waiting")
}

// A host that has never logged out of a deleted copy would log in to the next one with its old
// cache, so it is refused there.
//
//weir:full-only
func TestHostOfADeletedCopyIsStale(t *testing.T) {
	s := newSites(t)
	s.joinSite()
	s.serve("--force")
	s.attachHangingHost(s.gw2, "ds")
	s.must(s.gw2.Kill())
	s.gw2 = s.start(s.gw2.Spec)
	s.shows(s.gw1, "status", "read-only") // an idle gateway learns of a forced failover at its next check
	s.weir(s.gw1, "group restore")
	s.shows(s.gw2, "status", "read-only")
	s.weir(s.gw2, "group delete gw1-main --yes")

	_, uris := s.serve("--force")
	s.has(uris["ds"], ":gen:")
	s.holds(uris["ds"], 1)
}
