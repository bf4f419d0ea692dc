package points

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
)

// Defaults implements admin.Retention.
func (s *Policies) Defaults(ctx context.Context) (out api.Defaults, err error) {
	if _, err := s.cluster.Up(); err != nil {
		return out, err
	}

	st, err := s.cluster.Refresh(ctx)
	if err != nil {
		return out, err
	}

	d := st.GetDefaults()
	out = api.Defaults{
		Retention:        describe.Retention(d.GetRule()),
		StandbyDirectory: d.GetStandby().GetDirectory(),
		StandbyNode:      d.GetStandby().GetNode(),
	}

	for _, g := range st.GetGroups() {
		if len(g.GetVolumes()) > 0 && !g.GetKept().GetDefaultRule() && !describe.Retired(g) {
			out.OwnRetention = append(out.OwnRetention, cmp.Or(g.GetMachine().GetName(), describe.GroupName(g)))
		}
	}

	slices.Sort(out.OwnRetention)
	return out, nil
}

// SetDefaults implements admin.Retention.
func (s *Policies) SetDefaults(ctx context.Context, in api.DefaultsSet) (api.Defaults, error) {
	out, err := s.Defaults(ctx)
	if err != nil {
		return out, err
	}
	if s.cluster.LocalNode == nil {
		return out, api.Advise(fmt.Errorf("%w: a gateway cannot change the defaults", api.ErrForbidden), "run the command on a provider node")
	}

	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()

	client, err := raftstore.DialAs(s.cluster.LocalNode)
	if err != nil {
		return out, err
	}
	defer client.Close()

	q := &rpc.SetDefaultsRequest{DryRun: in.DryRun}
	if in.Retention != nil {
		before := out.Retention
		if out.Retention, err = completeRule(*in.Retention); err != nil {
			return out, err
		}
		q.Rule = describe.RetentionRule(out.Retention)

		if out.Retention.JournalSeconds < before.JournalSeconds {
			if out.JournalRemoved, err = s.journalsRemovedByDefault(ctx, out.Retention, in.DryRun); err != nil {
				return out, err
			}
		}
	}

	if in.StandbyDirectory != nil || in.StandbyNode != "" {
		directory := *cmp.Or(in.StandbyDirectory, &out.StandbyDirectory)
		node := cmp.Or(in.StandbyNode, out.StandbyNode)
		if q.Standby, err = s.standbyDefault(ctx, rpc.NewProviderClient(client), directory, node); err != nil {
			return out, api.At("standby_directory", err)
		}
		out.StandbyDirectory, out.StandbyNode = q.Standby.Directory, q.Standby.Node
	}

	r, err := rpc.NewPointsClient(client).SetDefaults(ctx, q)

	if out.Drops = r.GetDrops(); err == nil && !in.DryRun {
		s.proc.Event("info", "defaults.set", fmt.Sprintf("the default rule keeps %s; the default standby directory is %s", out.Retention.Text(),
			cmp.Or(out.StandbyDirectory, "not set")))
	}

	return out, apierr.FromCluster(err)
}

// journalsRemovedByDefault adds up what a default rule removes from the journals of the groups that
// follow it.
func (s *Policies) journalsRemovedByDefault(ctx context.Context, rule api.Retention,
	dryRun bool) (sum api.JournalPart, err error) {
	ctx, cancel := context.WithTimeout(ctx, lockTimeout/2) // the change itself needs the other half
	defer cancel()

	st, _, _ := s.cluster.Latest()
	for _, g := range st.GetGroups() {
		if !g.GetKept().GetDefaultRule() {
			continue
		}

		part, err := s.journalRemovedBy(ctx, g.GetGroup(), rule, dryRun)
		if err != nil {
			return sum, err
		}
		if part.IsZero() {
			continue
		}

		if sum.IsZero() || part.From.Before(sum.From) {
			sum.From = part.From
		}
		if part.Until.After(sum.Until) {
			sum.Until = part.Until
		}
		sum.Bytes += part.Bytes
	}

	return sum, nil
}

// standbyDefault asks the node whether it accepts standby disks in a directory.
func (s *Policies) standbyDefault(ctx context.Context, calls rpc.ProviderClient, directory, node string) (*rpc.StandbyDefault, error) {
	if directory == "" {
		return &rpc.StandbyDefault{}, nil
	}
	if !filepath.IsAbs(directory) {
		return nil, fmt.Errorf("%w: %q is not an absolute path", api.ErrInvalid, directory)
	}

	node = cmp.Or(node, s.cluster.LocalNode.Name())
	if info, err := os.Stat(directory); node == s.cluster.LocalNode.Name() && (err != nil || !info.IsDir()) {
		return nil, api.Advise(fmt.Errorf("%w: node %s has no directory %s", api.ErrInvalid, node, directory), "create it, and let the daemon's user write to it")
	}

	id := ident.NewUUID()
	r, err := calls.Disks(ctx, &rpc.DisksRequest{Inspect: &rpc.Disk{
		Group:  id[:],
		Volume: id[:],
		Node:   node,
		Kind:   string(disk.Raw),
		Place:  filepath.Join(directory, id.String()+".raw"),
	}})
	switch {
	case err != nil:
		return nil, apierr.FromCluster(err)
	case r.GetPlace() == nil:
		return nil, api.Advise(fmt.Errorf("%w: node %s does not accept standby disks in %s", api.ErrInvalid, node, directory),
			"name a directory that the node's setting disk_places lists")
	case r.GetPlace().GetError() != "":
		return nil, fmt.Errorf("%w: %s", api.ErrUnavailable, r.GetPlace().GetError())
	}

	return &rpc.StandbyDefault{Directory: filepath.Clean(directory), Node: node}, nil
}

// completeRule checks a requested rule, and completes one that has only calendar units. The newest
// point is kept in any case.
func completeRule(r api.Retention) (api.Retention, error) {
	if time.Duration(r.JournalSeconds)*time.Second > api.JournalMax {
		return r, api.At("retention.keep_journal_seconds", fmt.Errorf("%w: a journal can be kept for at most 30 days", api.ErrInvalid))
	}
	if !r.KeepsAll() {
		r.Last = max(r.Last, 1)
	}
	return r, nil
}
