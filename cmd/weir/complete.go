package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// completionLimit is how long the shell waits for names of the daemon at most; then it offers none.
const completionLimit = 1500 * time.Millisecond

// offer is what an argument can be; the zero value is one that nobody can guess.
type offer struct {
	fixed []string        // always the same: the daemon is not asked
	files bool            // the shell offers files
	here  func() []string // known without the daemon
	ask   asking
}

// asking asks the daemon for names, "NAME\tDESCRIPTION" each, and says whether more is typed behind them without a space.
type asking func(ctx context.Context, d *client.Client, typed string) (names []string, more bool, err error)

func words(list ...string) offer { return offer{fixed: list} }

var (
	free  offer
	files = offer{files: true}
)

// listed offers the names in a list that the daemon has; "" is left out.
func listed[T any](list func(context.Context, *client.Client) ([]T, error), name func(T) (name, about string)) offer {
	return offer{ask: func(ctx context.Context, d *client.Client, _ string) ([]string, bool, error) {
		all, err := list(ctx, d)
		var out []string
		for _, v := range all {
			if n, about := name(v); n != "" {
				out = append(out, cobra.CompletionWithDesc(n, about))
			}
		}
		return out, false, err
	}}
}

func inStatus[T any](part func(api.Status) []T) func(context.Context, *client.Client) ([]T, error) {
	return func(ctx context.Context, d *client.Client) ([]T, error) {
		s, err := d.Status(ctx)
		return part(s), err
	}
}

func method[T any](f func(*client.Client, context.Context) ([]T, error)) func(context.Context, *client.Client) ([]T, error) {
	return func(ctx context.Context, d *client.Client) ([]T, error) { return f(d, ctx) }
}

// The names that a daemon knows.
var (
	volumeNames = listed(inStatus(func(s api.Status) []api.Volume { return s.Volumes }),
		func(v api.Volume) (string, string) { return v.Name, size(v.Size) })
	groupNames = listed(inStatus(func(s api.Status) []api.Group { return s.Groups }),
		func(g api.Group) (string, string) { return g.Name, "replication " + g.Replication })
	diskNames = listed(method((*client.Client).Disks),
		func(d api.Disk) (string, string) { return d.ID, d.Volume + " on " + d.Place })
	nodeNames = listed(inStatus(nodesOf),
		func(n api.Node) (string, string) { return n.Name, n.Address })
	cloneNames = listed(method((*client.Client).Clones),
		func(c api.Clone) (string, string) { return c.Name, fmt.Sprintf("%s@%d", c.Group, c.Point.End) })
	jobNames = listed(method((*client.Client).Jobs),
		func(j api.Job) (string, string) { return j.ID, j.Title + ", " + j.State })
	runningJobs = listed(method((*client.Client).Jobs), func(j api.Job) (string, string) {
		if !j.Ended.IsZero() {
			return "", ""
		}
		return j.ID, j.Title
	})
	sessionNames = listed(method((*client.Client).Sessions),
		func(s api.Session) (string, string) { return s.ID, s.Volume + " from " + s.Remote })
	userNames = listed(method((*client.Client).Users),
		func(u api.User) (string, string) { return u.Name, u.Role })
	tokenNames = listed(method((*client.Client).Tokens),
		func(t api.Token) (string, string) { return t.Name, t.Role })
	joinTokenNames = listed(method((*client.Client).JoinTokens),
		func(t api.JoinToken) (string, string) { return t.ID, t.Role + " " + t.Name })
	pinNames = listed(method((*client.Client).Pins),
		func(p api.Pin) (string, string) { return p.ID, p.Owner + ", " + p.Note })
	roleNames = words("viewer", "operator", "admin")
)

func nodesOf(s api.Status) []api.Node {
	if s.Cluster == nil {
		return nil
	}
	return s.Cluster.Nodes
}

// Names of points.
var (
	newPoint      = offer{ask: askNewPoint}
	pointNames    = offer{ask: askPoints}
	volumeOrPoint = offer{ask: askVolumeOrPoint}
)

// askNewPoint offers VOLUME@, behind which a new name is typed.
func askNewPoint(ctx context.Context, d *client.Client, _ string) ([]string, bool, error) {
	s, err := d.Status(ctx)
	var out []string
	for _, v := range s.Volumes {
		out = append(out, cobra.CompletionWithDesc(v.Name+"@", size(v.Size)))
	}
	return out, true, err
}

// askPoints offers VOLUME@, and behind the @ the points of the volume, by name, or by end when they have none.
func askPoints(ctx context.Context, d *client.Client, typed string) ([]string, bool, error) {
	volume, _, behind := strings.Cut(typed, "@")
	if !behind {
		return askNewPoint(ctx, d, typed)
	}
	v, err := d.Volume(ctx, volume)
	if err != nil {
		return nil, false, err
	}
	points, _, err := pointList{budget: completedMax}.of(ctx, d, v.Group)
	var out []string
	for _, p := range points {
		name := p.Name
		if name == "" {
			name = fmt.Sprint(p.Point.End)
		}
		out = append(out, cobra.CompletionWithDesc(volume+"@"+name, when(p.Time)))
	}
	return out, false, err
}

// askVolumeOrPoint offers volumes, and behind an @ points.
func askVolumeOrPoint(ctx context.Context, d *client.Client, typed string) ([]string, bool, error) {
	if strings.Contains(typed, "@") {
		return askPoints(ctx, d, typed)
	}
	return volumeNames.ask(ctx, d, typed)
}

// completed says what the arguments of each command are, in their order; files may be repeated.
var completed = map[string][]offer{
	"volume create": {free}, "volume import": {free, files}, "volume show": {volumeNames}, "volume resize": {volumeNames, free}, "volume delete": {volumeNames}, "volume revert": {pointNames},
	"volume access show": {volumeNames}, "volume access set": {volumeNames}, "volume access clear": {volumeNames},
	"volume sensitivity": {volumeNames, words("fast", "balanced", "thorough")}, "volume writes": {volumeNames, words("stable", "cached")}, "volume attach": {volumeOrPoint}, "volume detach": {files},
	"snapshot create": {newPoint}, "snapshot list": {volumeNames}, "snapshot retention": {volumeNames}, "snapshot serve": {pointNames},
	"snapshot export": {pointNames, files}, "snapshot delete": {pointNames}, "snapshot ls": {pointNames, free}, "snapshot get": {pointNames, free},
	"snapshot diff": {pointNames, volumeOrPoint},
	"clone fill":    {cloneNames}, "clone delete": {cloneNames},
	"disk add": {volumeNames, words("raw", "block", "nbd"), files}, "disk verify": {diskNames}, "disk repair": {diskNames}, "disk detach": {diskNames},
	"disk conflict show": {diskNames}, "disk conflict resolve": {diskNames},
	"group show": {groupNames}, "group mode": {words("async", "sync"), groupNames}, "group throttle": {words("on", "off")}, "group limit": {words("unlimited", "default")}, "group objective": {words("off")}, "group lag": {groupNames}, "group lock": {groupNames, words("none")}, "group quota": {groupNames, words("none")},
	"group restore": {groupNames}, "group takeover": {groupNames}, "group overwrite": {groupNames}, "migrate failback": {groupNames},
	"cluster remove": {nodeNames}, "cluster replace": {nodeNames}, "cluster transfer": {nodeNames}, "cluster token revoke": {joinTokenNames}, "cluster join": {free},
	"cluster revoke": {certificateNames}, "group grant": {free}, "cert renew": {files},
	"job start": {words("verify", "scrub", "verify-disk", "fill", "diff", "import", "cutover"), free},
	"job show":  {jobNames}, "job wait": {runningJobs}, "job cancel": {runningJobs}, "session drop": {sessionNames},
	"user add": {free}, "user passwd": {userNames}, "user role": {userNames, roleNames}, "user delete": {userNames},
	"token create": {free}, "token revoke": {tokenNames},
	"alert silence": {ruleNames, free}, "alert unsilence": {silenceNames}, "wait": {volumeNames}, "verify": {volumeNames}, "explain": {volumeOrPoint}, "dump epoch": {pointNames},
	"dump log": {files}, "dump pack": {files}, "backup config": {files}, "backup fetch": {files}, "backup restore": {files}, "cert show": {files},
	"failover": {failoverNames}, "pin release": {pinNames}, "appliance update": {files}, "appliance key": {files}, "appliance sign": {files},
	"context use": {contextNames}, "context add": {free}, "context remove": {contextNames},
	"train": {files}, "trace replay": {files}, "bench wire": {files},
}

// completedFlags are flags whose values can be offered, by command and flag.
var completedFlags = map[string]offer{
	"user add --role": roleNames, "token create --role": roleNames, "cluster token --role": words("node", "gateway", "operator"),
	"disk add --node": nodeNames, "disk add --policy": words("refuse", "resync", "overwrite"), "migrate start --node": nodeNames,
	"migrate --group": groupNames, "migrate domain --failover": failoverNames, "snapshot export --format": words("raw", "qcow2"),
}

// complete gives the commands below root their completions.
func complete(root *cobra.Command) {
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	for path, offers := range completed {
		if c := below(root, path); c != nil {
			c.ValidArgsFunction = completing(offers)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(completedFlags)) {
		path, flag, _ := strings.Cut(key, " --")
		if c := below(root, path); c != nil {
			_ = c.RegisterFlagCompletionFunc(flag, completingFlag(completedFlags[key])) // a test knows that they exist
		}
	}
}

// below returns the command at path, or nil.
func below(root *cobra.Command, path string) *cobra.Command {
	c, rest, err := root.Find(strings.Fields(path))
	if err != nil || len(rest) > 0 {
		return nil
	}
	return c
}

// completingFlag is completing for a flag's value.
func completingFlag(o offer) cobra.CompletionFunc {
	value := completing([]offer{o})
	return func(c *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return value(c, nil, typed)
	}
}

// completing makes cobra's completion function of what each argument can be.
func completing(offers []offer) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		o := offers[min(len(args), len(offers)-1)]
		switch {
		case o.files:
			return nil, cobra.ShellCompDirectiveDefault
		case len(args) >= len(offers):
			return nil, cobra.ShellCompDirectiveNoFileComp
		case o.here != nil:
			return o.here(), cobra.ShellCompDirectiveNoFileComp
		case o.ask == nil:
			return o.fixed, cobra.ShellCompDirectiveNoFileComp
		}
		names, more := o.names(c, typed)
		if more {
			return names, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

// names asks the daemon that the command line names; whatever goes wrong, there is nothing to offer.
func (o offer) names(c *cobra.Command, typed string) (names []string, more bool) {
	value := func(flag string) string {
		if f := c.Flag(flag); f != nil {
			return f.Value.String()
		}
		return ""
	}
	r := &remote{context: value("context"), admin: value("admin"), data: value("data"), token: value("token-file"), ca: value("ca"), fingerprint: value("fingerprint")}
	d, err := r.connect()
	if err != nil {
		return nil, false
	}
	defer d.Close()
	ctx, cancel := context.WithTimeout(c.Context(), completionLimit)
	defer cancel()
	names, more, err = o.ask(ctx, d, typed)
	if err != nil {
		return nil, false
	}
	return slices.DeleteFunc(names, func(n string) bool { return !strings.HasPrefix(n, typed) }), more
}
