package serving

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/failover/serveorder"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// replyDelay is how long a reply waits for the group to open and commit, which saves the node
// further orders.
const replyDelay = 2 * time.Second

// repliesBytes is the size from which replies are stored separately, because the size of a record is
// limited.
const repliesBytes = 16 << 10

// Agent answers the orders for one gateway.
type Agent struct {
	Proc    *daemon.Process
	Cluster *cluster.Client
	Groups  *group.Set
	Shared  *group.Shared
	Gateway interface {
		ServeGroup(name string, from ident.GroupID, holder ident.UUID, disks map[string]string, reserved serveorder.Reservations) error
		DecideGroup(ctx context.Context, group string, a api.GroupAct) (api.GroupDecision, error)
		SetGroupAside(ctx context.Context, name string) (dir string, _ error)
	}
	VMs interface {
		Release(ctx context.Context, machine string, setAside func() error) error
	}
	Frontends interface {
		Access(ctx context.Context, volume string) (api.Access, error)
	}

	releasing sync.Mutex // guards the file of the old disks
	taking    sync.Mutex // held from looking for a group until it is created
}

// Start answers orders until the daemon stops. All components must have started.
func (a *Agent) Start() {
	if a.Proc.Role == api.RoleGateway {
		a.Proc.Closers.Every("orders to serve groups", daemon.ProgressInterval, a.poll)
		a.Proc.Closers.Every("modes of served groups", cluster.PollInterval, a.refreshModes)
	}
}

func (a *Agent) refreshModes(context.Context) {
	for _, g := range a.Groups.Serving() {
		g.Settings.RefreshMode()
	}
}

func (a *Agent) poll(ctx context.Context) {
	st, _, _ := a.Cluster.Latest()
	hasOrders := slices.ContainsFunc(st.GetHosts(), func(h *rpc.HostRecord) bool {
		return h.GetRole() == rights.Gateway && h.GetName() == a.Proc.CertName && len(h.GetOrders()) > 0
	})
	if !hasOrders {
		return
	}

	if err := a.answerOrders(ctx); err != nil && ctx.Err() == nil {
		a.Proc.Log.Warn("cannot answer a node's order to serve a group; retrying", "err", err)
	}
}

// answer is the outcome of one order. After an error there is no reply, and the order is executed
// again later.
type answer struct {
	order []byte // its ID
	reply []byte
	err   error
}

// answerOrders executes the open orders concurrently. One goroutine stores the replies, so that they
// do not compete for the record, and no reply waits for a slower order.
func (a *Agent) answerOrders(ctx context.Context) error {
	// The cached status may still show orders that have been answered.
	host, err := a.changeOwnRecord(ctx, func(*rpc.HostRecord) {})
	if err != nil {
		return err
	}

	orders := slices.DeleteFunc(host.GetOrders(), func(o *rpc.ServeOrder) bool { return len(o.GetReply()) > 0 })
	answers := make(chan answer, len(orders))
	go func() {
		defer close(answers)
		daemon.InParallel(len(orders), func(i int) {
			reply, err := a.replyTo(ctx, orders[i].GetRequest())
			answers <- answer{order: orders[i].GetId(), reply: reply, err: err}
		})
	}()

	var failure error
	for first := range answers {
		ready, size := []answer{first}, len(first.reply)
		for len(answers) > 0 && size < repliesBytes {
			next := <-answers
			ready, size = append(ready, next), size+len(next.reply)
		}

		err := a.store(ctx, ready)
		failure = cmp.Or(failure, err)
	}

	return failure
}

// store adds replies to their orders in one change of the record. It also returns the error of an
// order that has no reply.
func (a *Agent) store(ctx context.Context, answers []answer) error {
	_, err := a.changeOwnRecord(ctx, func(h *rpc.HostRecord) {
		for _, o := range h.Orders {
			i := slices.IndexFunc(answers, func(x answer) bool { return bytes.Equal(x.order, o.Id) })
			if i >= 0 && len(o.Reply) == 0 {
				o.Reply = answers[i].reply
			}
		}
	})

	for _, x := range answers {
		err = cmp.Or(err, x.err)
	}
	return err
}

func (a *Agent) changeOwnRecord(ctx context.Context, change func(*rpc.HostRecord)) (*rpc.HostRecord, error) {
	return a.Cluster.ChangeHost(ctx, rights.Gateway, a.Proc.CertName, func(h *rpc.HostRecord) error {
		change(h)
		return nil
	})
}

// replyTo executes a request. Its failure is part of the reply, unless it is temporary.
func (a *Agent) replyTo(ctx context.Context, request []byte) ([]byte, error) {
	reply, err := a.execute(ctx, request)
	if errors.Is(err, api.ErrUnavailable) {
		return nil, err
	}

	if err != nil {
		p := api.ProblemOf(err)
		reply = serveorder.Reply{Error: p.Cause(), Advice: p.Action}
	}
	return json.Marshal(reply)
}

func (a *Agent) execute(ctx context.Context, request []byte) (serveorder.Reply, error) {
	var in serveorder.Request
	if err := json.Unmarshal(request, &in); err != nil {
		return serveorder.Reply{}, err
	}
	switch in.Action {
	case serveorder.Check:
		return a.check(in)
	case serveorder.Take, serveorder.Follow:
		return a.serve(ctx, in)
	case serveorder.Release:
		return a.release(ctx, in.Group)
	case serveorder.Settle:
		return serveorder.Reply{}, a.settle(in.Group)
	case serveorder.List:
		return a.list(), nil
	}
	return serveorder.Reply{}, fmt.Errorf("it does not know the action %q", in.Action)
}

// entryOf returns the group that holds a copy of the cluster's group, or is restoring it, or nil.
func (a *Agent) entryOf(id ident.GroupID) *group.Entry {
	for _, entry := range a.Groups.All() {
		if entry.Current().ID == id || entry.Record.Get().From == id {
			return entry
		}
	}
	return nil
}

func (a *Agent) check(in serveorder.Request) (reply serveorder.Reply, _ error) {
	at := a.Proc.Addresses()
	if at.ISCSIListeners == "" && at.NBDListeners == "" {
		return reply, api.WithAdvice(errors.New("its iSCSI target and its NBD server are off"),
			api.Step("give it the setting iscsi and restart it, or run on its host", "weir setup standby"))
	}

	if !a.Proc.Config.Replication {
		return reply, api.Advise(errors.New("its replication is off"), "start it with --replication on")
	}
	if err := a.Proc.CheckSpaceForGroup(); err != nil {
		return reply, err
	}

	var home *group.Home
	if entry := a.entryOf(in.Group); entry != nil {
		home = entry.Home
		if g := entry.Current().Group; g != nil {
			in.VolumeIDs = append(in.VolumeIDs, g.VolumeIDs()...)
		}
	} else if len(a.Groups.All()) >= config.GroupsMax {
		return reply, fmt.Errorf("it has %d groups, which is the limit", config.GroupsMax)
	}

	if err := a.Shared.Access.CheckNoHosts(in.VolumeIDs...); err != nil {
		return reply, err
	}

	for _, name := range in.Volumes {
		if err := a.Groups.CheckNameFree(name, home); err != nil {
			return reply, api.Advise(err, "volume names must be unique on a gateway, so use another gateway")
		}
	}

	reply = serveorder.Reply{Addresses: at, Available: reserve.Measure(a.Proc.Config.Data).Available()}
	if home == nil {
		reply.Capacity = min(config.GroupsMax-len(a.Groups.All()), a.Proc.SpaceForGroups())
	}
	if _, err := a.pathsOf(in); err != nil {
		reply.NoDisks = err.Error()
	}
	return reply, nil
}

// pathsOf returns the disks of a request by volume, if this gateway can use them.
func (a *Agent) pathsOf(in serveorder.Request) (map[string]string, error) {
	if len(in.Disks) > 0 && a.Proc.InPair() {
		return nil, errors.New("it is one of a pair, which mirrors only its data directory")
	}
	paths := map[string]string{}
	for _, d := range in.Disks {
		if err := d.Check(in.Group); err != nil {
			return nil, err
		}
		paths[d.Volume] = d.Path
	}
	return paths, nil
}

// serve returns an empty reply while the gateway's view is behind that of the node, which then asks
// again.
func (a *Agent) serve(ctx context.Context, in serveorder.Request) (reply serveorder.Reply, _ error) {
	st, err := a.Cluster.RefreshGroup(ctx, in.Group)
	seen := cluster.GroupByID(st, in.Group.String())
	if live := seen.GetMachine().GetLive(); err != nil || live.GetGateway() != a.Proc.CertName || live.GetSince() != in.Since {
		return reply, err
	}

	if in.Action == serveorder.Take {
		if begun, err := a.take(ctx, in, seen); err != nil || !begun {
			return reply, err
		}
	}

	entry := a.entryOf(in.Group)
	if entry == nil {
		return reply, api.WithAdvice(errors.New("it no longer has the group"),
			api.Step("to fetch the newest recovery point, run on that gateway", "weir group restore --from "+shell.Word(in.Group.String())))
	}

	waiting, cancel := context.WithTimeout(ctx, replyDelay)
	defer cancel()

	for entry.Record.Get().Act != group.ActNone && backoff.Sleep(waiting, daemon.StartPoll) == nil {
	}
	return a.describe(ctx, entry)
}

// take starts the restore of the group unless that has happened. It never replaces a copy that
// accepts writes.
func (a *Agent) take(ctx context.Context, in serveorder.Request, seen *rpc.GroupStatus) (begun bool, _ error) {
	a.taking.Lock()
	defer a.taking.Unlock()

	needed := describe.HasLeft(seen)
	entry := a.entryOf(in.Group)
	if entry != nil {
		switch st := entry.Current(); {
		case st.Err != nil:
			needed = needed || entry.Record.Get().Act == group.ActRestore
		case st.Group == nil: // it is being opened
			return entry.Record.Get().Act != group.ActNone, nil
		case needed && st.Group.Diverged.Get() == nil: // it has yet to notice the fence, or seen is outdated
			return false, nil
		}
	}

	if !needed {
		return true, nil
	}

	disks, err := a.pathsOf(in)
	if err != nil {
		return false, err
	}

	if entry != nil {
		if err := entry.Record.Change(func(f *group.Record) { f.Reserved = in.Reserved }); err != nil {
			return false, err
		}
		_, err = a.Gateway.DecideGroup(ctx, entry.Name, api.GroupAct{
			Act:        api.ActRestore,
			From:       in.Group.String(),
			Disks:      disks,
			TrustDisks: true,
		})
		return true, err
	}

	holder, err := rpc.ToUUID(seen.GetGateway())
	if err != nil {
		return false, err
	}
	return true, a.Gateway.ServeGroup(a.unusedName(seen), in.Group, holder, disks, in.Reserved)
}

// unusedName returns the name that a group has at home, with the name of that gateway in front if
// necessary.
func (a *Agent) unusedName(g *rpc.GroupStatus) string {
	name := describe.HomeGroup(g)
	qualified := fmt.Sprintf("%.60s", describe.HomeGateway(g)+"-"+name)
	if a.Groups.Named(name) != nil {
		name = qualified
	}
	for n := 2; a.Groups.Named(name) != nil; n++ {
		name = fmt.Sprint(qualified, "-", n)
	}
	return name
}
