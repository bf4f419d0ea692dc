package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// failbackFlags say how a group comes back.
type failbackFlags struct {
	from                           string
	lost, background, status, stop bool
}

// failbackDone is what a failback has done.
type failbackDone struct {
	Failback *api.Failback `json:"failback,omitempty"` // as it was seen last
	Group    *api.Group    `json:"group,omitempty"`    // once it is back
	Downtime float64       `json:"downtime_seconds,omitempty"`
}

// failbackCommand is the way back to the gateway that a group came from.
func failbackCommand(r *remote) *cobra.Command {
	var in failbackFlags
	c := &cobra.Command{
		Use: "failback [GROUP]", Short: "Bring back a group that was cut over, with what was written at the destination", Args: cobra.MaximumNArgs(1),
		Long: "Run at the gateway that the group came from. While the gateway that has the group now goes on, this one is\n" +
			"filled from the group's newest point: each block that it still has is taken if it has the point's hash, and only\n" +
			"the others are fetched. Then it follows. When the group is handed over, by this command with --from, or there with\n" +
			"weir migrate start --handover and weir migrate cutover, the last differences are fetched, and the volumes here take\n" +
			"writes. What this gateway had stays as a branch. The hook DATA/hooks/returned runs in the end.\n\n" +
			"Interrupted, the gateway goes on, also after a restart; the same command looks at it again. --stop ends it.",
		RunE: calling(r, func(c *cobra.Command, d *client.Client, args []string) (failbackDone, error) {
			group, err := chosenGroup(c, d, args)
			if err != nil {
				return failbackDone{}, err
			}
			return in.run(c, r, d, group)
		}, showFailback),
	}
	f := c.Flags()
	f.StringVar(&in.from, "from", "", "`CONTEXT` or address of the gateway that has the group: it hands the group over as soon as this one follows")
	f.BoolVar(&in.lost, "lost", false, "the gateway that has the group is gone: take its newest point; what it has not sent is not in it")
	f.BoolVar(&in.background, "background", false, "begin, and return")
	f.BoolVar(&in.status, "status", false, "show how far it is")
	f.BoolVar(&in.stop, "stop", false, "end it; this gateway stays what it was")
	c.MarkFlagsMutuallyExclusive("from", "lost", "status", "stop", "background")
	return c
}

func (in failbackFlags) run(c *cobra.Command, r *remote, d *client.Client, group string) (failbackDone, error) {
	ctx := c.Context()
	switch {
	case in.status:
		f, err := d.Failback(ctx, group)
		return failbackDone{Failback: &f}, err
	case in.stop:
		return failbackDone{}, d.StopFailback(ctx, group)
	}
	var from *client.Client
	if in.from != "" {
		var err error
		if from, err = holder(ctx, r, in.from); err != nil {
			return failbackDone{}, err
		}
	}
	before, err := d.Status(ctx)
	if err != nil {
		return failbackDone{}, err
	}
	g, err := before.Group(group)
	if err != nil {
		return failbackDone{}, err
	}
	f, err := d.StartFailback(ctx, group, api.FailbackStart{Lost: in.lost})
	if err != nil || in.background {
		return failbackDone{Failback: &f}, err
	}
	if from != nil {
		if err := hasGroup(ctx, from, f); err != nil {
			return failbackDone{Failback: &f}, err
		}
	}
	b := newBar(c.ErrOrStderr(), r.json)
	defer b.close()
	w := &returning{here: d, there: from, group: group, name: before.Node, before: openingOf(before, g), say: func(p api.Progress, what string) {
		switch {
		case what != "" && !r.json:
			b.close()
			fmt.Fprintln(c.ErrOrStderr(), what)
		case what == "" && b.shows():
			b.report(p)
		}
	}}
	return w.wait(ctx, f)
}

// holder connects to the gateway that a group comes back from.
func holder(ctx context.Context, r *remote, from string) (*client.Client, error) {
	there := &remote{token: r.token, ca: r.ca, fingerprint: r.fingerprint, context: from}
	if strings.Contains(from, ":") {
		there.context, there.admin = "", from
	}
	d, err := there.connect()
	if err != nil {
		return nil, err
	}
	if _, err := d.Status(ctx); err != nil {
		return nil, fmt.Errorf("gateway %s, which is to hand the group over: %w", from, err)
	}
	return d, nil
}

// hasGroup returns an error unless a gateway has the group that comes back: each has a group of the same name, and another one's
// would be taken from its hosts.
func hasGroup(ctx context.Context, there *client.Client, f api.Failback) error {
	st, err := there.Status(ctx)
	if err != nil {
		return err
	}
	for _, g := range st.Groups {
		if g.ID == f.Group {
			return nil
		}
	}
	return api.Advise(fmt.Errorf("%w: gateway %s does not have group %s", api.ErrConflict, st.Node, f.Group),
		"name the gateway that goes on with it, %s; the failback has begun, and goes on", f.Holder)
}

// returning waits for a group, and has it handed over.
type returning struct {
	here, there *client.Client // there nil: somebody else hands over
	group       string
	name        string // of the gateway that the group comes back to
	say         func(p api.Progress, what string)

	before opening // of the group at that gateway

	told  string    // what the user was told last
	asked time.Time // when the handover began
	asks  string    // the gateway that hands over
	state api.Failback
}

// wait returns when the group is back and follows.
func (w *returning) wait(ctx context.Context, f api.Failback) (failbackDone, error) {
	tick := time.NewTicker(decisionPoll)
	defer tick.Stop()
	w.state = f
	for {
		gone, err := w.look(ctx)
		if err != nil {
			return failbackDone{Failback: &w.state}, err
		}
		if gone {
			break
		}
		select {
		case <-ctx.Done():
			return failbackDone{Failback: &w.state}, fmt.Errorf("%w: %w; the gateway goes on", api.ErrTimeout, ctx.Err())
		case <-tick.C:
		}
	}
	g, err := carriedOut(ctx, w.here, w.before, api.GroupDecision{Act: api.ActRestore, Group: w.state.Group}, func(s stage) { w.tell(s.what) })
	out := failbackDone{Failback: &w.state, Group: &g}
	if !w.asked.IsZero() {
		out.Downtime = time.Since(w.asked).Seconds()
	}
	return out, err
}

// look does what is to be done now; gone: the group is being opened anew, or was.
func (w *returning) look(ctx context.Context) (gone bool, err error) {
	f, err := w.here.Failback(ctx, w.group)
	switch {
	case errors.Is(err, api.ErrUnavailable):
		return true, nil
	case errors.Is(err, api.ErrNotFound):
		st, serr := w.here.Status(ctx)
		if serr == nil && w.before.lasts(st) {
			return false, fmt.Errorf("%w: the failback was stopped", api.ErrConflict)
		}
		return true, nil
	case err != nil:
		return false, err
	}
	w.state = f
	switch f.State {
	case api.FailbackFailed:
		return false, fmt.Errorf("%w: %s", api.ErrConflict, f.Error)
	case api.FailbackFilling:
		w.say(api.Progress{What: "comparing with point " + fmt.Sprint(f.Head.End), Done: f.Done, Total: f.Total, Unit: "bytes"}, "")
	case api.FailbackFollowing:
		return false, w.following(ctx, f)
	}
	if f.Error != "" {
		w.tell(f.Error)
	}
	return false, nil
}

// following has the group handed over, or says how.
func (w *returning) following(ctx context.Context, f api.Failback) error {
	switch {
	case f.Error != "":
		w.tell(f.Error)
	case !w.asked.IsZero() && f.Holder != w.asks && f.Holder != w.name:
		return api.Advise(fmt.Errorf("%w: gateway %s has taken the group that %s handed over", api.ErrConflict, f.Holder, w.asks),
			"this gateway follows it now; give the command again with the address of %s", f.Holder)
	case w.there == nil:
		w.tell(fmt.Sprintf("following gateway %s; when the server may stop, run there: weir migrate start%s --handover, weir migrate cutover%[2]s",
			f.Holder, api.GroupArgument(w.before.group)))
	case w.asked.IsZero() && f.Rounds > 0:
		w.tell("gateway " + f.Holder + " hands the group over")
		w.asked, w.asks = time.Now(), f.Holder
		if err := handOver(ctx, w.there, f.Group); err != nil {
			return fmt.Errorf("handing over at gateway %s: %w", f.Holder, err)
		}
		_, _ = w.here.StartFailback(ctx, w.group, api.FailbackStart{}) // look at once; it looks by itself too
	}
	return nil
}

// handOver cuts the group with this UUID over to nobody in particular; a handover that was begun is finished.
func handOver(ctx context.Context, d *client.Client, group string) error {
	m, err := d.Migration(ctx, group)
	switch {
	case errors.Is(err, api.ErrNotFound), err == nil && (m.State == "done" || m.State == "aborted"):
		_, err = d.StartMigration(ctx, group, api.MigrationStart{Handover: true})
	case err == nil && !m.Handover:
		return api.Advise(fmt.Errorf("%w: another migration is active there", api.ErrConflict), "end it there first: weir migrate abort")
	}
	if err != nil {
		return err
	}
	_, err = d.Cutover(ctx, group, nil)
	return err
}

func (w *returning) tell(what string) {
	if what != "" && what != w.told {
		w.told = what
		w.say(api.Progress{}, what)
	}
}

func showFailback(p *printer, d failbackDone) {
	if f := d.Failback; f != nil && d.Group == nil {
		p.line("group %s: %s, since %s", f.Group, f.State, when(f.Began))
		p.row("  holder", f.Holder, "newest point", f.Head.End, "here", f.Held.End)
		p.row("  fetched", size(f.Fetched), "found here", size(f.Near))
		if f.Rounds > 0 {
			p.line("  the latest of %d rounds took %.1f s; a return would take about as long, beside the hooks", f.Rounds, f.Round)
		}
		if f.Error != "" {
			p.line("  %s", f.Error)
		}
	}
	if d.Group != nil {
		showDecidable(p, *d.Group)
	}
	if d.Downtime > 0 {
		p.line("%.2f s passed from the beginning of the handover until the volumes here took writes", d.Downtime)
	}
}
