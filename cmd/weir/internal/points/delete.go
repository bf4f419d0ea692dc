package points

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/question"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/target/shell"
)

func deleteSnapshotCommand(r *cli.Remote) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use:   "delete VOLUME@POINT",
		Short: "Delete a recovery point, by name or number",
		Args:  cobra.ExactArgs(1),
		Long: "A point belongs to the whole group, so it is deleted for all volumes in it. If a part of the journal begins at the point,\n" +
			"that part is removed too. In both cases, the command shows what else it would delete, and asks or needs --yes.\n" +
			"It refuses a point that does not contain VOLUME.",
		Example:     "  weir snapshot delete web@noon",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			return r.Do(func(d *client.Client) error { return deleteSnapshot(c, d, args[0], yes) })
		},
	}

	c.Flags().BoolVar(&yes, "yes", false, "do not ask, and also delete the point of an earlier volume with this name")
	return withMomentForm(c, "with a NAME instead of VOLUME@POINT: delete the common snapshot of these `GROUPS`, such as shop,billing", deleteMoment(r))
}

func deleteSnapshot(c *cobra.Command, d *client.Client, what string, yes bool) error {
	at, err := lookup.Delete(c, d, what)
	if err != nil {
		return err
	}

	if !at.Asked.IsZero() { // run twice, the command would delete two points
		volume, _, _ := strings.Cut(what, "@")
		sentence := "to delete the last point before that time, run"
		if !at.Snapshot.LockedUntil.IsZero() { // the attempt of a gateway raises the alert for a break-in
			sentence += " as root on a provider node"
		}
		return api.WithAdvice(fmt.Errorf("%w: a point is not deleted by its time", exit.ErrUsage),
			api.Step(sentence, "weir snapshot delete "+shell.Word(volume+"@"+at.Point)))
	}

	if err := refuseEarlier(at, yes); err != nil {
		return err
	}

	var others []string
	for _, v := range at.Snapshot.Volumes {
		if v.Name != at.Volume && v.ID != at.Volume {
			others = append(others, v.Name)
		}
	}

	journal, err := client.Do(c.Context(), d, calls.PreviewSnapshotDeletion, calls.OfPoint{Group: at.Group, Point: at.Point})
	if err != nil {
		return err
	}

	if err := cli.Ask(c, question.DeletePoint(at.Label(), others, journal)); err != nil {
		return err
	}

	if err := d.DeleteSnapshot(c.Context(), at.Group, at.Point); err != nil {
		return err
	}

	if len(others) > 0 {
		fmt.Fprintf(c.ErrOrStderr(), "deleted point %s of group %s, which also contained %s\n", at.Label(), at.Snapshot.Group,
			api.ShortList(others, 20))
	}
	reportJournalRemoved(c, at.Snapshot.Group, journal)
	return nil
}

func reportJournalRemoved(c *cobra.Command, group string, part api.JournalPart) {
	if !part.IsZero() {
		fmt.Fprintf(c.ErrOrStderr(), "in group %s, this also removed %s\n", group, part.Text())
	}
}

// refuseEarlier refuses to change the point of an earlier volume with the same name, unless the
// user has confirmed it.
func refuseEarlier(at lookup.Found, yes bool) error {
	if !at.Earlier || yes {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: point %s contains an earlier volume that was also called %s, not the present one; nothing was changed",
		api.ErrConflict, at.Label(), at.Volume), "if you mean that volume, add --yes")
}
