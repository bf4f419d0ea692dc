package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

func groupRestore(r *remote) *cobra.Command {
	var from string
	var disks []string
	c := decide(r, "restore [GROUP]", "Fill a group from the cluster's newest point; what it had stays as a branch", func() (api.GroupAct, error) {
		places, err := parsePlaces(disks)
		return api.GroupAct{Act: api.ActRestore, From: from, Disks: places}, err
	})
	c.Long = "With --from a group that this gateway lacks is made: under the name that it has there, unless GROUP is given."
	c.Flags().StringArrayVar(&disks, "disk", nil, "`VOLUME=PATH` of a disk that becomes the volume as it is, such as one that a cutover has left; only how it differs is sent")
	c.Flags().StringVar(&from, "from", "", "`GROUP` of the cluster to restore, as UUID or GATEWAY/NAME (default: the one that belongs here)")
	return c
}

func groupAct(r *remote, act, short string) *cobra.Command {
	return decide(r, act+" [GROUP]", short, func() (api.GroupAct, error) { return api.GroupAct{Act: act}, nil })
}

// decide makes a command that sends a decision and returns when it is carried out.
func decide(r *remote, use, short string, act func() (api.GroupAct, error)) *cobra.Command {
	var limit time.Duration
	c := &cobra.Command{Use: use, Short: short, Args: cobra.MaximumNArgs(1),
		RunE: calling(r, func(c *cobra.Command, d *client.Client, args []string) (api.Group, error) {
			ctx := c.Context()
			if limit > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, limit)
				defer cancel()
			}
			in, err := act()
			if err != nil {
				return api.Group{}, err
			}
			before, decision, err := sendDecision(ctx, c, d, args, in)
			if err != nil {
				return api.Group{}, err
			}
			b, told := newBar(c.ErrOrStderr(), r.json), ""
			defer b.close()
			return carriedOut(ctx, d, before, decision, func(s stage) {
				switch {
				case s.progress != nil && b.shows():
					b.report(*s.progress)
				case !r.json && s.what != told:
					b.close()
					fmt.Fprintln(c.ErrOrStderr(), s.what)
					told = s.what
				}
			})
		}, showDecidable)}
	c.Flags().DurationVar(&limit, "timeout", 0, "give up waiting after this time; the decision stays (default: never)")
	return c
}

// sendDecision finds the group of a decision, makes it if a restore needs that, and decides.
func sendDecision(ctx context.Context, c *cobra.Command, d *client.Client, args []string, in api.GroupAct) (before opening, decision api.GroupDecision, err error) {
	st, err := d.Status(ctx)
	if err != nil {
		return before, decision, err
	}
	name, err := namedGroup(c, args)
	if name = cmp.Or(name, namesake(st, in.From)); err == nil && name == "" {
		name, err = chosenGroup(c, d, nil)
	}
	if err != nil {
		return before, decision, err
	}
	g, err := st.Group(name)
	made := errors.Is(err, api.ErrNotFound) && in.From != ""
	if made {
		g, err = client.Do(ctx, d, calls.CreateGroup, calls.With[api.GroupCreate]{Body: api.GroupCreate{Name: name}})
	}
	if err != nil {
		return before, decision, err
	}
	if decision, err = d.DecideGroup(ctx, name, in); err != nil && made {
		_, _ = client.Do(ctx, d, calls.DeleteGroup, calls.OfGroup{Group: name}) // at worst an empty group stays
	}
	return openingOf(st, g), decision, err
}

// namesake returns the NAME of GATEWAY/NAME if a restore from there can go into the group of that name without replacing other servers.
func namesake(st api.Status, from string) string {
	_, name, _ := strings.Cut(from, "/")
	if g, err := st.Group(name); err == nil && len(g.Volumes) > 0 && from != st.Node+"/"+name && (g.Elsewhere == nil || g.Elsewhere.From != from) {
		return ""
	}
	return name
}

// opening is a group from one start or decision to the next.
type opening struct {
	group string // its name: a restore changes its UUID
	at    time.Time
}

// openingOf takes the daemon's start where that tells no other: the released one starts anew as a whole.
func openingOf(st api.Status, g api.Group) opening {
	if g.Opened.IsZero() {
		return opening{g.Name, st.Started}
	}
	return opening{g.Name, g.Opened}
}

// lasts reports whether st still shows this opening.
func (o opening) lasts(st api.Status) bool {
	g, err := st.Group(o.group)
	return err == nil && openingOf(st, g).at.Equal(o.at)
}

const decisionPoll = 200 * time.Millisecond

// stage is what is being done for a decision.
type stage struct {
	what     string // "": nothing any more
	progress *api.Progress
}

// carriedOut returns the group when it was opened anew and follows the cluster, or why it does not. say is told
// of each new stage, and how far it is.
func carriedOut(ctx context.Context, d *client.Client, before opening, decision api.GroupDecision, say func(stage)) (api.Group, error) {
	tick := time.NewTicker(decisionPoll)
	defer tick.Stop()
	last := ""
	for {
		g, now, err := outcome(ctx, d, before, decision)
		if err != nil || now.what == "" {
			return g, err
		}
		if now.what != last || now.progress != nil {
			say(now)
			last = now.what
		}
		select {
		case <-ctx.Done():
			return g, fmt.Errorf("%w: %w: %s", api.ErrTimeout, ctx.Err(), now.what)
		case <-tick.C:
		}
	}
}

// notRestored is why a restore has failed, by the event of the opening that began at started.
func notRestored(ctx context.Context, d *client.Client, group string, started time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	why := api.Advise(fmt.Errorf("%w: group %s was not restored", api.ErrConflict, group), "weir events says why")
	_ = d.Events(ctx, func(e api.Event) { // it ends with ctx
		if e.Kind == "group.restore_failed" && cmp.Or(e.Group, group) == group && !e.Time.Before(started) {
			why = fmt.Errorf("%w: %s", api.ErrConflict, e.Text)
			cancel()
		}
	}, nil)
	return why
}

// outcome looks once; what is still being done is a stage with a text.
func outcome(ctx context.Context, d *client.Client, before opening, decision api.GroupDecision) (g api.Group, now stage, err error) {
	st, err := d.Status(ctx)
	switch {
	case errors.Is(err, api.ErrUnavailable):
		return g, stage{what: "the gateway starts anew"}, nil
	case err != nil:
		return g, now, err
	case before.lasts(st):
		return g, stage{what: "the connections of its hosts end"}, nil
	case st.Health.State == api.HealthStarting || len(st.Groups) == 0:
		return g, stage{cmp.Or(st.Health.Reason, "the gateway starts"), st.Health.Progress}, nil
	}
	switch g, err = st.Group(before.group); {
	case err != nil:
		return g, now, err
	case g.Health.State == api.HealthStarting:
		return g, stage{cmp.Or(g.Health.Reason, "the group is being opened"), g.Health.Progress}, nil
	case g.Replication == "fenced" || g.Replication == "blocked" || g.Replication == "stopped":
		return g, now, api.Advise(fmt.Errorf("%w: group %s: %s", api.ErrConflict, g.Name, g.Error), "%s", cmp.Or(g.Health.Action, st.Health.Action))
	case decision.Act == api.ActRestore && g.ID != decision.Group:
		return g, now, notRestored(ctx, d, g.Name, openingOf(st, g).at)
	case g.Deciding != "":
		return g, stage{"the group is being brought together with the cluster's", g.DecidingProgress}, nil
	}
	return g, now, nil
}
