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
