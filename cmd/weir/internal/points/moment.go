package points

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/question"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/appliance/transfer/export"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// withMomentForm adds a second form to a command that takes VOLUME@POINT: --group A,B NAME, for a
// snapshot taken across several groups at one moment. run implements that form.
func withMomentForm(c *cobra.Command, help string, run func(*cobra.Command, []string) error) *cobra.Command {
	ofVolume := c.RunE
	c.Flags().String("group", "", help)

	c.RunE = func(c *cobra.Command, args []string) error {
		switch {
		case !c.Flag("group").Changed:
			return ofVolume(c, args)
		case slices.Contains(momentGroups(c), ""):
			return fmt.Errorf("%w: the name of a group is empty", exit.ErrUsage)
		case len(args) > 0 && strings.Contains(args[0], "@"):
			return fmt.Errorf("%w: with --group give the point's name alone, not %q", exit.ErrUsage, args[0])
		}
		return run(c, args)
	}

	return c
}

func momentGroups(c *cobra.Command) []string {
	return strings.Split(c.Flag("group").Value.String(), ",")
}

// findMoment finds the snapshot with the given name in the groups of --group.
func findMoment(c *cobra.Command, d *client.Client, name string) (m api.Moment, others []api.Snapshot, err error) {
	warnOfLockedNamesakes(c, d)
	return workflow.FindMoment(c.Context(), d, momentGroups(c), name)
}

func warnOfLockedNamesakes(c *cobra.Command, d *client.Client) {
	for _, group := range momentGroups(c) {
		lookup.WarnOfLockedNamesakes(c, d, group, group)
	}
}

func createMoment(r *cli.Remote, consistent *bool) func(*cobra.Command, []string) error {
	return cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Moment, error) {
		b := output.NewBar(c.ErrOrStderr(), r.JSON)
		defer b.Close()
		defer showCommitProgress(c.Context(), d, momentGroups(c), b)()
		return client.Do(c.Context(), d, calls.CreateMoment, calls.With[api.MomentCreate]{
			Body: api.MomentCreate{
				Name:          args[0],
				Groups:        momentGroups(c),
				Consistent:    *consistent,
				ExpireSeconds: expireSeconds(c),
			},
		})
	}, func(p *output.Printer, m api.Moment) {
		showSnapshots(p, m.Points)
		p.Line("writes waited %.1f ms", m.Held*1000)
	})
}

func listMoment(r *cli.Remote, l *listFlags) func(*cobra.Command, []string) error {
	return cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) ([]api.Snapshot, error) {
		if len(args) == 0 {
			warnOfLockedNamesakes(c, d)
			return l.ofGroups(c, d, momentGroups(c))
		}
		m, _, err := findMoment(c, d, args[0])
		return m.Points, err
	}, showSnapshots)
}

func deleteMoment(r *cli.Remote) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		return r.Do(func(d *client.Client) error {
			m, others, err := findMoment(c, d, args[0])
			if err != nil {
				return err
			}
			if len(others) > 0 {
				return api.Advise(fmt.Errorf("%w: group %s has a point of this moment too", api.ErrConflict, others[0].Group),
					"name all %d groups: they are deleted together", len(m.Points))
			}

			journals, err := workflow.EachGroup(c.Context(), m.Points, func(ctx context.Context, p api.Snapshot) (api.JournalPart, error) {
				return client.Do(ctx, d, calls.PreviewSnapshotDeletion, calls.OfPoint{Group: p.Group, Point: p.Name})
			})
			if err != nil {
				return err
			}

			if err := cli.Ask(c, question.DeleteMoment(m, journals)); err != nil {
				return err
			}

			moment := calls.OfPoint{Group: momentGroups(c)[0], Point: args[0]}
			if _, err := client.Do(c.Context(), d, calls.DeleteMoment, moment); err != nil {
				return err
			}

			for i, p := range m.Points {
				reportJournalRemoved(c, p.Group, journals[i])
			}
			return nil
		})
	}
}

// serveMoment clones each point of a moment. If one clone fails, none remains.
func serveMoment(r *cli.Remote, in *api.CloneCreate) func(*cobra.Command, []string) error {
	return cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) ([]api.Clone, error) {
		if c.Flag("place").Changed {
			return nil, fmt.Errorf("%w: --place is for the point of one group, VOLUME@POINT", exit.ErrUsage)
		}

		m, _, err := findMoment(c, d, args[0])
		if err != nil {
			return nil, err
		}

		return workflow.CloneMoment(c.Context(), d, m, api.CloneCreate{
			Point:    args[0],
			Name:     in.Name,
			Writable: in.Writable,
		})
	}, showClones)
}

// exportMoment writes an image of each volume into a directory. If one export fails, no image
// remains.
func exportMoment(r *cli.Remote, format *string) func(*cobra.Command, []string) error {
	return cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) ([]string, error) {
		if info, err := os.Stat(args[1]); err != nil || !info.IsDir() || c.Flag("job").Changed {
			return nil, fmt.Errorf("%w: with --group give a directory that exists, and no --job", exit.ErrUsage)
		}
		m, _, err := findMoment(c, d, args[0])
		if err != nil {
			return nil, err
		}
		b := output.NewBar(c.ErrOrStderr(), r.JSON)
		defer b.Close()
		create := func(file string) (export.SinkCloser, error) { return newSink(c, file, *format) }
		return export.Moment(c.Context(), d, m, args[0], args[1], *format, create, b.Report)
	}, func(p *output.Printer, files []string) {
		for _, file := range files {
			p.Line("%s", file)
		}
	})
}
