package gateway

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback/restoregroup"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// cancelRestore ends the restore of a group, and returns when the restore has stopped. The request
// is stored in the group's record, so it survives a restart. It also works while the gateway
// starts, because a restore can hold up the start.
func (gw *Gateway) cancelRestore(ctx context.Context, name string) (api.GroupDecision, error) {
	entry := gw.groups.Named(name)
	if entry == nil {
		_, err := gw.groups.Entry(name)
		return api.GroupDecision{}, err
	}

	was := entry.Record.Get()
	if was.Act == group.ActRestore {
		err := entry.Record.Change(func(f *group.Record) {
			if was = *f; f.Act == group.ActRestore && f.Filled == "" {
				f.Act = group.ActCancel
			}
		})
		if err != nil {
			return api.GroupDecision{}, err
		}
	}

	switch {
	case was.Failback != nil:
		return api.GroupDecision{}, api.Advise(fmt.Errorf("%w: group %s is failing back", api.ErrConflict, entry.Name),
			"%s", api.Step("to cancel that", "weir failback "+shell.Word(entry.Name)+" --cancel"))
	case was.Act != group.ActRestore && was.Act != group.ActCancel:
		return api.GroupDecision{}, fmt.Errorf("%w: no restore of group %s is in progress, or it has already replaced the volumes", api.ErrConflict, entry.Name)
	}

	for entry.Record.Get().Act == group.ActCancel {
		if err := abandonIfFailed(entry); err != nil {
			return api.GroupDecision{}, err
		}
		if backoff.Sleep(ctx, daemon.StartPoll) != nil {
			return api.GroupDecision{}, apierr.Timeout(ctx, "the restore is still stopping, and needs no further action")
		}
	}

	if now := entry.Record.Get(); now.Act != group.ActNone || len(now.Branches) > len(was.Branches) {
		return api.GroupDecision{}, fmt.Errorf("%w: the restore of group %s was complete before it could be canceled; the former volumes are kept as a branch",
			api.ErrConflict, entry.Name)
	}

	return api.GroupDecision{
		Act:   api.ActCancel,
		Group: was.From.String(),
		Note:  restoregroup.CanceledText(entry.Name, was.From),
	}, nil
}

// abandonIfFailed carries out a cancellation for a group that has failed to open, because no
// restore is running that would.
func abandonIfFailed(entry *group.Entry) error {
	defer entry.BeginDecision()()
	if entry.Current().Err == nil || entry.Record.Get().Act != group.ActCancel {
		return nil
	}
	return restoregroup.Abandon(entry.Home)
}
