package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// failbackNames returns the names that select the failback of one group. The model follows only that
// group, so the name of its gateway counts only if no other volumes have their home there.
func failbackNames(s *state, at target) []string {
	for _, g := range s.status[node].Groups {
		if g.ID != at.ID && len(g.Volumes) > 0 && strings.HasPrefix(g.Title(), at.gateway+"/") {
			return []string{at.ID}
		}
	}
	return []string{at.ID, at.gateway}
}

// failBackTo is weir failback at the node, and then at the gateway. With hold it only copies, and
// cancelFailbacks then leaves a partly overwritten group to the next commands. name is the
// group's ID, or the name of its gateway, which also returns the gateway's empty groups.
func failBackTo(s *state, at target, name string, hold bool) command {
	line := "failback --yes " + cmp.Or(option(name == at.gateway, name), at.Name) + option(hold, "--hold")
	c := command{at: at.gateway, line: line, replaces: at.Name, returns: []string{at.ID}, decides: true}
	for _, g := range s.status[at.gateway].Groups {
		if name == at.gateway && len(s.group(node, g.ID).Volumes) == 0 {
			c.returns = append(c.returns, g.ID)
		}
	}

	c.run = func(ctx context.Context, w *world, d *client.Client) (promise, error) {
		request := func(d *client.Client, in api.FailbackRequest) (api.FailbackRun, error) {
			in.Machine = name
			return client.Do(ctx, d, calls.RequestFailback, calls.With[api.FailbackRequest]{Body: in})
		}

		run, err := request(w.api(node), api.FailbackRequest{Hold: hold})
		for i := 0; i < 2 && err == nil; i++ { // the first reply has the confirmation
			run, err = request(d, api.FailbackRequest{Authorize: run.Confirmation})
		}

		for err == nil && run.Ended.IsZero() && run.Action == "" && run.Progress().Waiting == "" {
			list, failed := client.Do(ctx, d, calls.ListFailbackRuns, calls.None{})
			if err = cmp.Or(failed, backoff.Sleep(ctx, 100*time.Millisecond)); err == nil {
				run, err = run.Find(list.Items)
			}
		}

		return func(m *model, after *state) error {
			for _, v := range after.volumesOf(at.gateway, at.Name) {
				if want := m.recoverableOf(v.GroupID, v.ID); run.Stage == api.StageDone && !want.allows(v.content) {
					return fmt.Errorf("%s has come back with %v, want %v", v.Name, v.content, want)
				}
			}
			return nil
		}, err
	}

	return c
}

// isServedAt reports whether the gateway of at serves the group for another one.
func (s *state) isServedAt(at target) bool {
	return !readOnly(at.Group) && slices.ContainsFunc(s.failovers, func(f api.Failover) bool { return f.ID == at.ID && f.Served != nil })
}

// emptyGroup deletes all volumes of a group. Random deletions alone rarely leave an empty group for
// a failback.
func emptyGroup(at target) command {
	line := "volume delete --yes --drop-sessions " + strings.Join(at.Volumes, " ")
	c := plain(at.gateway, line, func(ctx context.Context, _ *world, d *client.Client) error {
		for i, name := range at.Volumes {
			if err := d.DeleteVolume(ctx, name, true); err != nil && i > 0 {
				return errors.New(err.Error()) // it is no refusal, because a volume is gone
			} else if err != nil {
				return err
			}
		}
		return nil
	})
	c.replaces = at.Name
	return c
}

// failBackFromLost is weir failback --lost. The other gateway runs at the start of every step, so
// the command must mostly be refused.
func failBackFromLost(at target) command {
	c := command{
		at:       at.gateway,
		line:     "failback --lost --yes " + at.Name,
		replaces: at.Name,
		decides:  true,
		mayWait:  true,
	}

	c.run = func(ctx context.Context, _ *world, d *client.Client) (promise, error) {
		before, err := d.Status(ctx)
		if err != nil {
			return nil, err
		}

		in := api.FailbackRequest{FailbackScope: api.FailbackScope{Machine: at.Name}, Lost: true}
		for range 2 { // the first reply has the confirmation
			run, err := client.Do(ctx, d, calls.RequestFailback, calls.With[api.FailbackRequest]{Body: in})
			if err != nil {
				return nil, err
			}
			in.Authorize = run.Confirmation
		}

		failback, err := workflow.JoinFailback(d, before, at.Name)
		if err != nil {
			return nil, err
		}
		return nil, errorOf(failback.Wait(ctx, func(workflow.Stage) {}))
	}

	return c
}

// directFailback starts a direct failback through the REST API, and has the gateway from
// hand the group over. If from is empty, it declares the serving gateway lost instead, which this
// route accepts even while that gateway runs.
func directFailback(at, group, from string) command {
	c := command{
		at:       at,
		line:     "(REST startFailback " + group + option(from != "", "with a handover at "+from) + option(from == "", "lost") + ")",
		replaces: group,
		decides:  true,
		mayWait:  true,
	}

	c.run = func(ctx context.Context, w *world, d *client.Client) (promise, error) {
		before, err := d.Status(ctx)
		if err != nil {
			return nil, err
		}

		failback, err := workflow.JoinFailback(d, before, group)
		if err != nil {
			return nil, err
		}

		in := calls.ToGroup[api.FailbackStart]{Group: group, Body: api.FailbackStart{Lost: from == ""}}
		started, err := client.Do(ctx, d, calls.StartFailback, in)
		if err != nil {
			return nil, err
		}

		// From here on, an error is no refusal, because the failback has begun.
		var handedOver bool
		if from != "" {
			handedOver, err = handOverWhenCaughtUp(ctx, w.api(from), d, group)
			if err != nil {
				return nil, errors.New(err.Error())
			}
		}

		if _, err := failback.Wait(ctx, func(workflow.Stage) {}); err != nil {
			return nil, err
		}

		return func(_ *model, after *state) error {
			for _, v := range after.volumes {
				if !handedOver || v.gateway != from || v.GroupID != started.Group {
					continue
				}
				if back := after.volumes[at+"/"+v.Name]; back == nil || !slices.Equal(back.content, v.content) {
					return fmt.Errorf("%s has come back as %+v, want the content %v", v.Name, back, v.content)
				}
			}
			return nil
		}, nil
	}

	return c
}

// handOverWhenCaughtUp waits for the first round of a group's failback at home, and then hands the
// group over at away. It reports false if the failback has ended without that.
func handOverWhenCaughtUp(ctx context.Context, away, home *client.Client, group string) (bool, error) {
	for {
		state, err := home.Failback(ctx, group)
		switch {
		case errors.Is(err, api.ErrNotFound), errors.Is(err, api.ErrUnavailable):
			return false, nil // the gateway has taken the group, or is reopening it
		case err != nil:
			return false, err
		case state.State == api.FailbackFailed:
			return false, nil
		case state.State == api.FailbackFollowing && state.Error == "":
			return true, handOver(ctx, away, state.Group)
		}

		if err := backoff.Sleep(ctx, 100*time.Millisecond); err != nil {
			return false, err
		}
	}
}

// handOver releases a group to other gateways. It completes a handover that an earlier command has
// started.
func handOver(ctx context.Context, d *client.Client, group string) error {
	m, err := d.Migration(ctx, group)
	if err != nil && !errors.Is(err, api.ErrNotFound) {
		return err
	}

	if !m.Handover || m.State == "done" || m.State == "aborted" {
		if _, err := d.StartMigration(ctx, group, api.MigrationStart{Handover: true}); err != nil {
			return err
		}
	}

	return errorOf(d.Cutover(ctx, group, quiet))
}

// cancelFailbacks returns an error until all failbacks have ended. It cancels those whose commands
// were refused or interrupted.
func (w *world) cancelFailbacks(ctx context.Context) error {
	list, err := client.Do(ctx, w.api(node), calls.ListFailbackRuns, calls.None{})
	for _, r := range list.Items {
		if r.Ended.IsZero() {
			in := calls.With[api.FailbackCancel]{Body: api.FailbackCancel{FailbackScope: r.FailbackScope}}
			return fmt.Errorf("failback %+v: %v", r, errorOf(client.Do(ctx, w.api(node), calls.CancelFailback, in)))
		}
	}
	return err
}

// Random sequences rarely get this far. A group is handed over, a failback is canceled and undone
// by an overwrite, another one ends, and a third one is a direct failback.
//
//weir:full-only
func TestOperatorFailsBack(t *testing.T) {
	home, other := gateways[0], gateways[1]
	away := decide(other, "mail", api.GroupAct{Act: api.ActRestore, From: home + "/mail"})
	playScript(t, func(s *state) []command {
		at := s.target(home, "mail")
		return []command{
			createGroup(home, "mail"), createVolume(home, "mail", "box"), createSnapshot(home, "mail", snapshotNames[0]),
			grantGroup(home+"/mail", other), createGroup(other, "mail"),
			away, failBackTo(s, at, at.ID, true), decide(home, "mail", api.GroupAct{Act: api.ActOverwrite}), away, failBackTo(s, at, at.ID, false),
			grantGroup(home+"/mail", other), away, directFailback(home, "mail", other),
		}
	})
}

// Two groups are served at the standby site, and one of them loses its only volume there. The
// failback of their gateway brings the other one home.
//
//weir:full-only
func TestOperatorFailsBackAnEmptyGroup(t *testing.T) {
	home, other := gateways[0], gateways[1]
	playScript(t, func(s *state) []command {
		mail, lab := s.target(home, "mail"), s.target(home, "lab")
		return []command{
			createGroup(home, "mail"), createVolume(home, "mail", "box"), addDisk(home, "box", "box.img", "refuse"),
			createGroup(home, "lab"), createVolume(home, "lab", "junk"), addDisk(home, "junk", "junk.img", "refuse"),
			serve(s, mail, other), serve(s, lab, other), emptyGroup(s.target(other, "lab")),
			failBackTo(s, mail, home, false),
			createSnapshot(home, "mail", snapshotNames[0]), // it is refused unless the group is back
		}
	})
}

// target returns a group at a gateway by its name.
func (s *state) target(gateway, name string) target {
	g, _ := s.status[gateway].Group(name)
	g.Name = name
	return target{gateway, g}
}

// playScript runs commands that must all succeed. Each is taken from the script for the state before
// it.
func playScript(t *testing.T, script func(*state) []command) {
	testenv.NeedRoot(t, "mount file systems")
	binary, err := harness.Build(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	w := &world{binary: binary}
	next := func(now *state, i int) step { return step{commands: script(now)[i : i+1]} }
	_, err = w.play(t.Context(), len(script(new(state))), next, func(_ int, s step, results []result) {
		testenv.Progress(t, "%v: %q", s, results)
		if len(results) == 0 || results[0].err != nil {
			t.Errorf("%v: %q", s, results)
		}
	})
	if err := errors.Join(err, os.RemoveAll(w.dir)); err != nil {
		t.Fatal(err)
	}
}
