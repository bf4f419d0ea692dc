package operate

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/backup"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/target/shell"
)

// BackupCommand returns weir backup.
func BackupCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "backup",
		Short: "Save and restore a daemon's configuration",
		Long: "A backup contains the identity, certificates, users, access rules and hooks of a gateway or node, but no volume data.\n" +
			"That of a node also contains the recovery plans, the sites and the minimum retention.\n" +
			"It includes private keys and secrets, so store it as securely as you store those.\n\n" +
			"To keep recovery points of a VM, see weir protect vm --help.",
		Example: "  weir backup config config.tar\n" +
			"  weir backup fetch config.tar --context gw1\n" +
			"  weir backup restore config.tar --data /var/lib/weir/gateway",
	}

	c.AddCommand(fetchBackupCommand())

	var data string
	save := &cobra.Command{
		Use:     "config FILE",
		Short:   "Save the configuration in a data directory, even while the daemon runs",
		Args:    cobra.ExactArgs(1),
		Example: "  weir backup config config.tar",
		RunE: func(c *cobra.Command, args []string) (err error) {
			if !c.Flags().Changed("data") {
				if data, err = cli.ReadInstallation().OnlyData("weir backup config " + shell.Word(args[0])); err != nil {
					return err
				}
			}

			f, err := os.OpenFile(args[0], os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
			if err != nil {
				return err
			}
			err = backup.Save(f, data, "", time.Now())
			if err == nil {
				err = f.Sync()
			}
			if err := errors.Join(err, f.Close()); err != nil {
				return errors.Join(err, os.Remove(args[0]))
			}
			return nil
		},
	}

	load := &cobra.Command{
		Use:     "restore FILE",
		Short:   "Restore a saved configuration into an empty data directory",
		Args:    cobra.ExactArgs(1),
		Example: "  weir backup restore config.tar --data /var/lib/weir/gateway",
		RunE: func(c *cobra.Command, args []string) error {
			f, err := os.Open(args[0])
			if err != nil {
				return err
			}
			defer f.Close()
			defer cli.ActAsOwner(data)()

			names, err := backup.Load(f, data)
			if errors.Is(err, backup.ErrInUse) {
				err = fmt.Errorf("%w: %w", api.ErrConflict, err)
			}

			next := api.Step("a gateway fetches its volumes with", "weir group restore")
			if slices.Contains(names, backup.RestoredClusterFile) {
				next = api.Step("to replace a lost standby host, continue with", "weir setup standby")
			}
			if err == nil {
				_, err = fmt.Fprintf(c.OutOrStdout(), "%d files restored; %s\n", len(names), next)
			}
			return err
		},
	}

	save.Flags().StringVar(&data, "data", "", "data `DIR` of the daemon (default: that of the only packaged service)")
	load.Flags().StringVar(&data, "data", "", "data `DIR` of the daemon")
	_ = load.MarkFlagRequired("data") // the flag exists
	c.AddCommand(save, load)

	return c
}

func fetchBackupCommand() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{
		Use:         "fetch FILE",
		Short:       "Download the configuration of a running daemon",
		Args:        cobra.ExactArgs(1),
		Example:     "  weir backup fetch config.tar --context gw1",
		Annotations: cli.Properties{Target: cli.TheNodeUnlessChosen}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			d, err := r.Connect()
			if err != nil {
				return err
			}
			defer d.Close()
			if err := writeNewFile(args[0], func(w io.Writer) error { return d.Backup(c.Context(), w) }); err != nil {
				return err
			}
			return r.Print(c, map[string]string{"path": args[0]}, func(*output.Printer) {})
		},
	}

	r.AddFlags(c)
	return c
}
