package points

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func SnapshotCommand() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{
		Use: "snapshot", Short: "Points of a volume's group: create, list, serve, export, delete, retention",
		Long: "A snapshot is a named point of the whole consistency group that the volume belongs to. It is served,\n" +
			"read-only, as the NBD export and iSCSI target VOLUME@NAME; unnamed points as VOLUME@END.\n\n" +
			"Where several gateways have a volume of one name, write GATEWAY/VOLUME; for a point of a group that the volume has left, GROUP/VOLUME.",
	}
	r.AddFlags(c)
	c.AddCommand(diffCommand(r), listFilesCommand(r), getFileCommand(r),
		createSnapshotCommand(r),
		listSnapshotsCommand(r),
		serveCommand(r),
		exportCommand(r),
		retentionCommand(r),
		orMoment(&cobra.Command{Use: "delete VOLUME@POINT", Short: "Drop a point, by name or end", Args: cobra.ExactArgs(1),
			RunE: func(c *cobra.Command, args []string) error {
				return r.Do(func(d *client.Client) error {
					at, err := lookup.Point(c.Context(), d, args[0])
					if err != nil {
						return err
					}
					return d.DeleteSnapshot(c.Context(), at.Group, at.Point)
				})
			}}, "with a NAME for VOLUME@POINT: drop the moment of these `GROUPS`, such as shop,billing", deleteMoment(r)),
	)
	return c
}

func createSnapshotCommand(r *cli.Remote) *cobra.Command {
	consistent := false
	c := &cobra.Command{Use: "create VOLUME@NAME", Short: "Name the content as it is now; returns when it is committed", Args: cobra.ExactArgs(1),
		Long: "With --consistent the programs DATA/hooks/freeze and DATA/hooks/thaw of the gateway run before and after, which bring\n" +
			"the applications of the source to rest for the moment that it takes.",
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Snapshot, error) {
			at, err := lookup.Point(c.Context(), d, args[0])
			if err != nil {
				return api.Snapshot{}, err
			}
			b := output.NewBar(c.ErrOrStderr(), r.JSON)
			defer b.Close()
			defer untilCommitted(c.Context(), d, at.Group, b)()
			if consistent {
				return d.ConsistentSnapshot(c.Context(), at.Group, at.Point)
			}
			return d.CreateSnapshot(c.Context(), at.Group, at.Point)
		}, func(p *output.Printer, s api.Snapshot) { showSnapshots(p, []api.Snapshot{s}) })}
	c.Flags().BoolVar(&consistent, "consistent", false, "let the hooks freeze and thaw bring the source's applications to rest meanwhile")
	c.Example = "  weir snapshot create web@noon\n  weir snapshot create --group shop,billing noon"
	return orMoment(c, "with a NAME for VOLUME@NAME: one moment of these `GROUPS`, such as shop,billing", createMoment(r, &consistent))
}

func showSnapshots(p *output.Printer, list []api.Snapshot) {
	if len(list) == 0 {
		p.Line("no point yet; points appear as epochs are committed")
		return
	}
	p.Row("GROUP", "NAME", "END", "TIME", "KEPT BY", "VOLUMES")
	for _, s := range list {
		name := s.Name
		if name == "" {
			name = "-"
		}
		var volumes []string
		for _, v := range s.Volumes {
			volumes = append(volumes, v.Name)
		}
		p.Row(s.Group, name, s.Point.End, output.Time(s.Time), keptBy(s), strings.Join(volumes, ", "))
	}
}

// keptBy says what keeps a point.
func keptBy(s api.Snapshot) string {
	if s.LockedUntil.IsZero() {
		return s.KeptBy
	}
	return "lock, until about " + s.LockedUntil.Local().Format("2006-01-02 15:04")
}
