package rpc

// Obstacle returns nil if a group's head can be read, or is about to be. Otherwise it describes the
// newest point that can. Damage counts only once the nodes have considered the head, because that
// may be the commit that repairs the group.
func (g *GroupStatus) Obstacle() *Stuck {
	if s := g.GetStalled(); s != nil && s.GetNumber() < g.GetNumber() {
		return s
	}
	if s := g.GetStuck(); s.GetKnown() >= g.GetNumber() && s.GetNumber() < g.GetNumber() {
		return s
	}
	return nil
}

// StallCause returns a clause that gives the reason of GroupStatus.Stalled.
func (s *Stuck) StallCause() string {
	if s.GetFull() {
		return "the provider's disk is full"
	}
	return "the provider keeps failing (" + s.GetReason() + ")"
}
