package reverter

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// checkConfirmed refuses a revert that would affect more than the request names, unless the
// operator has confirmed it.
func (r *Reverter) checkConfirmed(q Request, items []item) error {
	if q.Yes {
		return nil
	}
	return api.At("yes", cmp.Or(r.checkNamesakes(items), r.checkPendingSnapshots(q), r.checkOtherVolumes(items)))
}

// checkNamesakes refuses to fill a volume with the content of an earlier volume of the same name,
// which may belong to somebody else.
func (r *Reverter) checkNamesakes(items []item) error {
	for _, it := range items {
		if it.namesake() && !r.halfWritten(it.id) {
			return api.Advise(fmt.Errorf("%w: %s; nothing was reverted", api.ErrConflict, r.namesakeText(it)),
				"choose a newer point, or add --yes to copy the former volume's content into this one")
		}
	}
	return nil
}

// namesakeText says what a revert of a namesake means for the access to the former volume's
// content.
func (r *Reverter) namesakeText(it item) string {
	text := fmt.Sprintf("volume %s in this point is another volume with the same name (%s), and ", it.was.Name, it.was.Volume)
	if r.inheritsRules(it) {
		return text + "its access rules come with its content, because the present volume has none"
	}
	return text + "every host that may attach the present volume can read its content after a revert"
}

// inheritsRules reports whether the item's volume has no access rules, and therefore gets those
// that protect the point's content.
func (r *Reverter) inheritsRules(it item) bool {
	return r.opt.Access.Rules(it.was.Volume.UUID).Revision != 0 && r.opt.Access.Rules(it.id.UUID).Revision == 0
}

// checkPendingSnapshots refuses to discard snapshots that have not reached the provider.
func (r *Reverter) checkPendingSnapshots(q Request) error {
	if names := r.opt.Group.PendingNames(); q.DiscardUnsent && len(names) > 0 {
		return api.Advise(fmt.Errorf("%w: these snapshots have not reached the provider, and would be discarded for all volumes of the group: %s; nothing was reverted",
			api.ErrConflict, strings.Join(names, ", ")), "add --yes to discard them")
	}
	return nil
}

// checkOtherVolumes refuses a revert that would hold up the flushes of hosts of other volumes.
func (r *Reverter) checkOtherVolumes(items []item) error {
	if !r.opt.Group.SyncStatus().On {
		return nil
	}
	for _, p := range r.opt.Access.Sessions() {
		v, err := r.opt.Group.Volume(p.Name) // fails for points and clones
		if err == nil && !p.ReadOnly() && !slices.ContainsFunc(items, func(it item) bool { return it.id == v.ID() }) {
			return api.WithAdvice(fmt.Errorf("%w: the group is in mode sync, so %s at volume %s would wait until the revert is committed", api.ErrConflict, p.Client, p.Name),
				api.Step("accept that with --yes, or switch the group to async mode meanwhile", "weir group mode async"+api.GroupArgument(r.opt.Name)))
		}
	}
	return nil
}
