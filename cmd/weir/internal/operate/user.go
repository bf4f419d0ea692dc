package operate

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/textfile"
)

// UserCommand returns weir user.
func UserCommand() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{
		Use:   "user",
		Short: "Manage the users who may log in: list, add, link, passwd, role, delete",
		Example: "  weir user add alice --role admin\n" +
			"  weir user list\n" +
			"  weir user passwd alice",
	}
	r.AddFlags(c)
	c.AddCommand(userList(r), userAdd(r), userLink(r), userPasswd(r), userRole(r),
		cli.FromCall(r, calls.DeleteUser, nil, nil, &cobra.Command{
			Use:         "delete",
			Short:       "Remove a user; their sessions end",
			Example:     "  weir user delete alice",
			Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		}))
	return c
}

func userList(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:         "list",
		Short:       "List the users",
		Args:        cobra.NoArgs,
		Example:     "  weir user list",
		Annotations: cli.Properties{Target: cli.EachDaemonInText}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.User, error) {
			return d.Users(c.Context())
		}, func(p *output.Printer, list []api.User) {
			if len(list) == 0 {
				render.Advice(p, "", api.Step("no users yet; to add the first one, run", "weir user add NAME --role admin"))
				return
			}
			p.Row("NAME", "ROLE", "SINCE", "PASSWORD OF")
			for _, u := range list {
				p.Row(u.Name, u.Role, output.Time(u.Created), output.Time(u.PasswordChanged))
			}
		}),
	}
}

func userAdd(r *cli.Remote) *cobra.Command {
	var role string
	c := &cobra.Command{
		Use:         "add NAME --role viewer|operator|admin",
		Short:       "Add a user; asks for the password, or reads it from standard input",
		Args:        cobra.ExactArgs(1),
		Example:     "  weir user add alice --role admin",
		Annotations: cli.Properties{Target: cli.TheNodeUnlessChosen}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.User, error) {
			password, err := askPassword(c, "password of "+args[0])
			if err != nil {
				return api.User{}, err
			}
			return d.CreateUser(c.Context(), api.UserCreate{Name: args[0], Role: role, Password: password})
		}, showUser),
	}

	c.Flags().StringVar(&role, "role", "viewer", "`viewer|operator|admin`")
	return c
}

func userLink(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:         "link",
		Short:       "Print a link that creates the first user in a browser, and is valid for an hour",
		Args:        cobra.NoArgs,
		Example:     "  weir user link",
		Annotations: cli.Properties{Target: cli.TheNodeUnlessChosen}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (api.SetupLink, error) {
			return client.Do(c.Context(), d, calls.CreateSetupLink, calls.None{})
		}, func(p *output.Printer, link api.SetupLink) { p.Line("%s", link.URL) }),
	}
}

func userPasswd(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:         "passwd USER",
		Short:       "Replace a user's password; their sessions end",
		Args:        cobra.ExactArgs(1),
		Example:     "  weir user passwd alice",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.User, error) {
			password, err := askPassword(c, "new password of "+args[0])
			if err != nil {
				return api.User{}, err
			}
			return d.ChangeUser(c.Context(), args[0], api.UserChange{Password: password})
		}, showUser),
	}
}

func userRole(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:         "role USER viewer|operator|admin",
		Short:       "Change a user's role, with immediate effect",
		Args:        cobra.ExactArgs(2),
		Example:     "  weir user role alice operator",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.User, error) {
			return d.ChangeUser(c.Context(), args[0], api.UserChange{Role: args[1]})
		}, showUser),
	}
}

func showUser(p *output.Printer, u api.User) { p.Line("%s is %s", u.Name, u.Role) }

const passwordBytesMax = 4 << 10

// askPassword prompts twice on a terminal, without echo. Otherwise it reads one line from standard
// input.
func askPassword(c *cobra.Command, what string) (string, error) {
	in, ok := c.InOrStdin().(*os.File)
	if !ok || !isatty.IsTerminal(in.Fd()) {
		password, err := textfile.ScanPassword(io.LimitReader(c.InOrStdin(), passwordBytesMax))
		if err != nil {
			return "", fmt.Errorf("%w: %s on standard input: %w", exit.ErrUsage, what, err)
		}
		if caveat := textfile.Caveat(password); caveat != "" {
			fmt.Fprintln(c.ErrOrStderr(), "note:", caveat)
		}
		return password, nil
	}

	ask := func(text string) (string, error) {
		fmt.Fprintf(c.ErrOrStderr(), "%s: ", text)
		b, err := term.ReadPassword(int(in.Fd()))
		fmt.Fprintln(c.ErrOrStderr())
		return string(b), err
	}

	first, err := ask(what)
	if err != nil {
		return "", err
	}

	second, err := ask("again")
	if err == nil && first != second {
		err = fmt.Errorf("%w: the two passwords differ", exit.ErrUsage)
	}
	return first, err
}

// TokenCommand returns weir token.
func TokenCommand() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{
		Use:   "token",
		Short: "Manage API tokens: list, create, revoke",
		Example: "  weir token create prometheus --role viewer --days 365\n" +
			"  weir token list\n" +
			"  weir token revoke prometheus",
	}
	r.AddFlags(c)
	c.AddCommand(tokenList(r), tokenCreate(r),
		cli.FromCall(r, calls.DeleteToken, nil, nil, &cobra.Command{
			Use:         "revoke",
			Short:       "Revoke a token, by ID or name",
			Example:     "  weir token revoke prometheus",
			Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		}))
	return c
}

func tokenList(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:         "list",
		Short:       "List the tokens, without their secrets",
		Args:        cobra.NoArgs,
		Example:     "  weir token list",
		Annotations: cli.Properties{Target: cli.EachDaemonInText}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Token, error) {
			return d.Tokens(c.Context())
		}, func(p *output.Printer, list []api.Token) {
			if len(list) == 0 {
				render.Advice(p, "", api.Step("no tokens; to create one, run", "weir token create NAME --role viewer"))
				return
			}
			p.Row("ID", "NAME", "ROLE", "BY", "SINCE", "EXPIRES", "LAST USED")
			for _, t := range list {
				p.Row(t.ID, t.Name, t.Role, t.By, output.Time(t.Created), timeOr(t.Expires, "never"), timeOr(t.LastUsed, "-"))
			}
		}),
	}
}

func timeOr(t time.Time, never string) string {
	if t.IsZero() {
		return never
	}
	return output.Time(t)
}

func tokenCreate(r *cli.Remote) *cobra.Command {
	var in api.TokenCreate
	c := &cobra.Command{
		Use:         "create NAME --role viewer|operator|admin [--days N]",
		Short:       "Create a token and print its secret, which is shown only once",
		Args:        cobra.ExactArgs(1),
		Example:     "  weir token create prometheus --role viewer --days 365",
		Annotations: cli.Properties{Target: cli.TheNodeUnlessChosen}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.TokenCreated, error) {
			in.Name = args[0]
			return d.CreateToken(c.Context(), in)
		}, func(p *output.Printer, t api.TokenCreated) { p.Line("%s", t.Secret) }),
	}

	c.Flags().StringVar(&in.Role, "role", "viewer", "`viewer|operator|admin`")
	c.Flags().IntVar(&in.Days, "days", 0, "days for which it is valid; 0 means until it is revoked")
	return c
}
