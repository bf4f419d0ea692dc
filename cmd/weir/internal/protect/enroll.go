package protect

import (
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// enrollCommand returns weir protect enroll.
func enrollCommand() *cobra.Command {
	r := &cli.Remote{}
	var in api.EnrollmentRequest
	var settings startFlags
	c := &cobra.Command{
		Use:   "enroll NAME",
		Short: "Print the command that protects a Linux server",
		Args:  cobra.ExactArgs(1),
		Long: "The command contains a token that permits only copying the disks of machine NAME, and the fingerprint by which the server\n" +
			"recognizes this gateway. Enrolling a machine again revokes its earlier token.",
		Example:     "  weir protect enroll db\n  weir protect enroll db --gateway 192.0.2.10:8480 --standby /srv/standby",
		Annotations: cli.Properties{Target: cli.TheSource}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Enrollment, error) {
			if err := settings.Check(); err != nil {
				return api.Enrollment{}, err
			}
			if in.Reuse = settings.Reuse; c.Flags().Changed("every") {
				in.Every = settings.Every.Seconds()
			}
			e, err := client.Do(c.Context(), d, calls.EnrollServer, calls.EnrollServerIn{OfMachine: calls.OfMachine{Machine: args[0]}, Body: in})
			if err == nil {
				_, err = settings.AddStandby(c.Context(), d, api.Protection{Machine: e.Machine})
			}
			return e, err
		}, func(p *output.Printer, e api.Enrollment) {
			p.Line("Copy this program to server %s, and run this there. It contains a secret, and is not shown again.\n  %s", e.Machine, e.Command)
		}),
	}

	c.Flags().StringVar(&in.Gateway, "gateway", "", "`HOST:PORT` or https URL at which the server reaches the admin port; by default the port's own address")
	settings.AddFlags(c)
	return cli.WithRemoteFlags(r, c)
}
