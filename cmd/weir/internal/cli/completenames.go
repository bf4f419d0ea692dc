package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/contexts"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// fromList offers the names of the items in a list from the daemon. Empty names are skipped.
func fromList[T any](list func(context.Context, *client.Client) ([]T, error), name func(T) (name, about string)) Candidates {
	return Candidates{fetch: func(ctx context.Context, d *client.Client, _ string) ([]string, bool, error) {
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

func fromStatus[T any](part func(api.Status) []T) func(context.Context, *client.Client) ([]T, error) {
	return func(ctx context.Context, d *client.Client) ([]T, error) {
		s, err := d.Status(ctx)
		return part(s), err
	}
}

func fromMethod[T any](f func(*client.Client, context.Context) ([]T, error)) func(context.Context, *client.Client) ([]T, error) {
	return func(ctx context.Context, d *client.Client) ([]T, error) { return f(d, ctx) }
}

// Completions that come from the daemon.
var (
	volumeNames = fromList(fromStatus(func(s api.Status) []api.Volume { return s.Volumes }),
		func(v api.Volume) (string, string) { return v.Name, output.Size(v.Size) })
	groupNames = fromList(fromStatus(func(s api.Status) []api.Group { return s.Groups }),
		func(g api.Group) (string, string) { return g.FullName(), "replication " + g.Replication })
	diskNames = fromList(fromMethod((*client.Client).Disks),
		func(d api.Disk) (string, string) { return d.ID, d.Volume + " on " + d.Place })
	nodeNames = fromList(fromStatus(nodesOf),
		func(n api.Node) (string, string) { return n.Name, n.Address })
	cloneNames = fromList(fromMethod((*client.Client).Clones),
		func(c api.Clone) (string, string) { return c.Name, fmt.Sprintf("%s@%d", c.Group, c.Point.End) })
	jobNames = fromList(fromMethod((*client.Client).Jobs),
		func(j api.Job) (string, string) { return j.ID, j.Title + ", " + j.State })
	RunningJobs = fromList(fromMethod((*client.Client).Jobs), func(j api.Job) (string, string) {
		if !j.Ended.IsZero() {
			return "", ""
		}
		return j.ID, j.Title
	})
	sessionNames = fromList(fromMethod((*client.Client).Sessions),
		func(s api.Session) (string, string) { return s.ID, s.Volume + " from " + s.Remote })
	userNames = fromList(fromMethod((*client.Client).Users),
		func(u api.User) (string, string) { return u.Name, u.Role })
	tokenNames = fromList(fromMethod((*client.Client).Tokens),
		func(t api.Token) (string, string) { return t.Name, t.Role })
	joinTokenNames = fromList(fromMethod((*client.Client).JoinTokens),
		func(t api.JoinToken) (string, string) { return t.ID, t.Role + " " + t.Name })
	pinNames = fromList(fromMethod((*client.Client).Pins),
		func(p api.Pin) (string, string) { return p.ID, p.Owner + ", " + p.Note })
)

func nodesOf(s api.Status) []api.Node {
	if s.Cluster == nil {
		return nil
	}
	return s.Cluster.Nodes
}

// Completions for recovery points.
var (
	newPoint      = Candidates{fetch: fetchVolumePrefixes}
	PointNames    = Candidates{fetch: fetchPoints}
	volumeOrPoint = Candidates{fetch: fetchVolumesOrPoints}
)

// fetchVolumePrefixes offers VOLUME@, for the user to complete with a new name.
func fetchVolumePrefixes(ctx context.Context, d *client.Client, _ string) ([]string, bool, error) {
	s, err := d.Status(ctx)
	var out []string
	for _, v := range s.Volumes {
		out = append(out, cobra.CompletionWithDesc(v.Name+"@", output.Size(v.Size)))
	}
	return out, true, err
}

// fetchPoints offers VOLUME@ and, after the @, the volume's recovery points. A point without a name
// is offered by its end position.
func fetchPoints(ctx context.Context, d *client.Client, typed string) ([]string, bool, error) {
	volume, _, hasPoint := strings.Cut(typed, "@")
	if !hasPoint {
		return fetchVolumePrefixes(ctx, d, typed)
	}

	group, err := lookup.GroupOfVolume(ctx, d, volume, "")
	if err != nil {
		return nil, false, err
	}

	points, _, err := lookup.PointQuery{Budget: completionBudget}.Fetch(ctx, d, group)
	var out []string
	for _, p := range points {
		name := p.Name
		if name == "" {
			name = fmt.Sprint(p.Point.End)
		}
		out = append(out, cobra.CompletionWithDesc(volume+"@"+name, output.Time(p.Time)))
	}

	return out, false, err
}

// fetchVolumesOrPoints offers volumes, or recovery points once an @ is typed.
func fetchVolumesOrPoints(ctx context.Context, d *client.Client, typed string) ([]string, bool, error) {
	if strings.Contains(typed, "@") {
		return fetchPoints(ctx, d, typed)
	}
	return volumeNames.fetch(ctx, d, typed)
}

// contextNames completes the names of contexts.
var contextNames = Candidates{local: func() (out []string) {
	path, err := contexts.Path()
	if err != nil {
		return nil
	}

	s, err := contexts.Read(path)
	if err != nil {
		return nil
	}

	for _, c := range s.Contexts {
		out = append(out, cobra.CompletionWithDesc(c.Name, c.Admin))
	}

	return out
}}

var failoverNames = fromList(fromMethod((*client.Client).Failovers), func(f api.Failover) (string, string) { return f.Name, f.State })

// certificateNames offers the machines whose certificates can be revoked.
var certificateNames = fromList(func(ctx context.Context, d *client.Client) ([]api.Certificate, error) {
	l, err := d.Certificates(ctx)
	return l.Items, err
}, func(c api.Certificate) (string, string) { return c.Name, c.Role + ", " + c.State })

var seedNames = fromList(func(ctx context.Context, d *client.Client) ([]api.Seed, error) {
	list, err := client.Do(ctx, d, calls.ListSeeds, calls.None{})
	return list.Items, err
}, func(s api.Seed) (string, string) { return s.ID, s.Source })

var receiverNames = fromList(func(ctx context.Context, d *client.Client) ([]api.AlertReceiver, error) {
	a, err := d.Alerts(ctx)
	return a.Receivers, err
}, func(r api.AlertReceiver) (string, string) { return r.ID, r.Name })

// ruleNames and silenceNames complete the arguments of weir alert silence and unsilence.
var (
	ruleNames = fromList(func(ctx context.Context, d *client.Client) ([]api.AlertRule, error) {
		a, err := d.Alerts(ctx)
		return a.Rules, err
	}, func(r api.AlertRule) (string, string) { return r.Name, r.About })
	silenceNames = fromList(func(ctx context.Context, d *client.Client) ([]api.Silence, error) {
		a, err := d.Alerts(ctx)
		return a.Silences, err
	}, func(s api.Silence) (string, string) { return s.ID, render.SilenceText(s) })
)
