package vm

import "context"

// WhyFullRead returns why a round that began now would read a whole disk, or "". since has the
// round that each copy descends from. It is safe for concurrent use with all methods.
func (s *Source) WhyFullRead(ctx context.Context, since map[string]string) string {
	view := &Source{config: s.config}
	view.restored.Store(s.restored.Load())
	if object, err := stateFile(s.dir).Read(); err == nil {
		_ = stateFile(s.dir).Decode(object, &view.state) // without it, no image counts as read
	}

	inv, _ := view.inspectHypervisor(ctx) // a round reports the error
	for _, d := range inv.Disks {
		round := since[d.Name]
		switch _, untracked := s.config.tracking(d, view.trackedSince(d.Name, round)); {
		case round == "":
			return "the copy of disk " + d.Name + " has yet to be compared"
		case inv.Running && untracked != "":
			return untracked
		case !inv.Running && (inspectImage(ctx, &d) != nil || d.Stamp != view.baselineOf(d.Name, round).stamp):
			return "disk " + d.Name + " may have changed since a round last read it"
		}
	}

	return ""
}
