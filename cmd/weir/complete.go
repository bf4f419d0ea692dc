package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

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

// asking asks the daemon for names, "NAME\tDESCRIPTION" each, and says whether more is typed after them without a space.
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
		func(g api.Group) (string, string) { return g.FullName(), "replication " + g.Replication })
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

// askNewPoint offers VOLUME@, after which a new name is typed.
func askNewPoint(ctx context.Context, d *client.Client, _ string) ([]string, bool, error) {
	s, err := d.Status(ctx)
	var out []string
	for _, v := range s.Volumes {
		out = append(out, cobra.CompletionWithDesc(v.Name+"@", size(v.Size)))
	}
	return out, true, err
}

// askPoints offers VOLUME@, and after the @ the points of the volume, by name, or by end when they have none.
func askPoints(ctx context.Context, d *client.Client, typed string) ([]string, bool, error) {
	volume, _, hasPoint := strings.Cut(typed, "@")
	if !hasPoint {
		return askNewPoint(ctx, d, typed)
	}
	group, err := groupOfVolume(ctx, d, volume, "")
	if err != nil {
		return nil, false, err
	}
	points, _, err := pointList{budget: completedMax}.of(ctx, d, group)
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

// askVolumeOrPoint offers volumes, and after an @ points.
func askVolumeOrPoint(ctx context.Context, d *client.Client, typed string) ([]string, bool, error) {
	if strings.Contains(typed, "@") {
		return askPoints(ctx, d, typed)
	}
	return volumeNames.ask(ctx, d, typed)
}

// usageWords says what the capital words of usage lines, and of the help of flags, stand for.
var usageWords = map[string]offer{
	"VOLUME": volumeNames, "VOLUME@POINT": pointNames, "VOLUME@NAME": newPoint, "VOLUME[@POINT]": volumeOrPoint, "VOLUME|VOLUME@POINT": volumeOrPoint,
	"GROUP": groupNames, "GATEWAY/GROUP": failoverNames, "DISK": diskNames, "CLONE": cloneNames, "PIN": pinNames, "SESSION": sessionNames, "JOB": jobNames,
	"NODE": nodeNames, "MACHINE": certificateNames, "JOIN-TOKEN": joinTokenNames, "USER": userNames, "TOKEN": tokenNames, "CONTEXT": contextNames,
	"RULE": ruleNames, "SILENCE": silenceNames, "KIND": words("raw", "block", "nbd"), "SCHEDULE": words("unlimited", "default"),
	"FILE": files, "DIR": files, "FILE|DIR": files, "PATH": files, "PLACE": files, "SOURCE": files, "TRACE": files, "/dev/nbdN": files,
	"NAME": free, "SIZE": free, "SUBJECT": free, "OF": free, "WEIGHT": free,
}

// offerOf returns what a word of a usage line can be: one of usageWords, or alternatives of which those in small letters are offered.
func offerOf(word string) (o offer, known bool) {
	if o, known = usageWords[word]; known {
		return o, true
	}
	word = strings.Trim(word, "[].")
	if o, known = usageWords[word]; known || !strings.Contains(word, "|") {
		return o, known
	}
	return words(slices.DeleteFunc(strings.Split(word, "|"), func(w string) bool { return w != strings.ToLower(w) })...), true
}

// argumentsOf returns the words for the arguments in the first form of a usage line.
func argumentsOf(c *cobra.Command) (out []string) {
	for _, w := range strings.Fields(c.Use)[1:] {
		if w == "|" || w == "[flags]" || strings.HasPrefix(strings.TrimPrefix(w, "["), "-") {
			break
		}
		out = append(out, w)
	}
	return out
}

// complete gives a command the completions that its usage line and the help of its flags call for.
func complete(c *cobra.Command) {
	var offers []offer
	for _, w := range argumentsOf(c) {
		o, _ := offerOf(w) // a test knows that all are known
		offers = append(offers, o)
	}
	if c.ValidArgsFunction == nil && len(offers) > 0 {
		c.ValidArgsFunction = completing(offers...)
	}
	flag := func(f *pflag.Flag) {
		name, _ := pflag.UnquoteUsage(f)
		if o, known := offerOf(name); known {
			_ = c.RegisterFlagCompletionFunc(f.Name, completingFlag(o)) // one that it inherits has it already
		}
	}
	c.Flags().VisitAll(flag)
	c.PersistentFlags().VisitAll(flag)
}

// completingFlag is completing for a flag's value.
func completingFlag(o offer) cobra.CompletionFunc {
	value := completing(o)
	return func(c *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return value(c, nil, typed)
	}
}

// completing makes cobra's completion function of what each argument can be.
func completing(offers ...offer) cobra.CompletionFunc {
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
