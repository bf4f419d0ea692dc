package volumes

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/target/textfile"
)

// accessFlags holds the flags of weir volume access set.
type accessFlags struct {
	hosts, initiators, users, tls  []string
	mutual                         string
	readOnly, sharing, requireAuth config.Switch
	stdin                          io.Reader
	stderr                         io.Writer
}

func accessCommand(r *cli.Remote) *cobra.Command {
	c := &cobra.Command{
		Use:   "access",
		Short: "Manage the rules that say which hosts may attach a volume: show, set, clear",
		Example: "  weir volume access show web\n" +
			"  weir volume access clear web",
	}
	f := &accessFlags{requireAuth: true}
	set := &cobra.Command{
		Use:   "set VOLUME [flags]",
		Short: "Change the access rules of a volume",
		Args:  cobra.ExactArgs(1),
		Long: "--host, --initiator and --tls add entries, and --user replaces all users. The value '' removes the present entries of its\n" +
			"kind. An entry that ends with ,ro may only read. A change that would disconnect hosts names them, and needs --yes.\n\n" +
			"A host must match every kind that is set and that its protocol can check. If a protocol can check none of them, it is\n" +
			"closed for the volume. A secret or certificate also closes the protocol that cannot check it. Without any entries, only\n" +
			"root and the daemon's user on the daemon's computer may attach the volume. A Unix socket of the daemon is always open.\n\n" +
			"Secrets are read from files, or from the standard input if the file is -. A user who is given without a file keeps the\n" +
			"secret.",
		Example: "  weir volume access set web --initiator iqn.1993-08.org.debian:01:web --user web=web.secret\n" +
			"  weir volume access set web --tls web.example.org --host 10.1.0.0/16\n" +
			"  weir volume access set web --host '' --host 10.1.0.5\n" +
			"  weir volume access set web --sharing on",
		Annotations: cli.Properties{Target: cli.TheServer}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Access, error) {
			f.stdin, f.stderr = c.InOrStdin(), c.ErrOrStderr()
			a, err := d.Access(c.Context(), args[0])
			if err != nil {
				return a, err
			}
			if err := f.apply(c, &a); err != nil {
				return a, err
			}

			a.Protocols, a.Warning = nil, ""
			a, err = setAccess(c, d, args[0], a)
			warnOfBypass(c, r, args[0], a)
			return a, err
		}, showAccess),
	}

	p := set.Flags()
	p.Bool("yes", false, disconnectUsage)
	p.StringArrayVar(&f.hosts, "host", nil, "`ADDRESS[,ro]`, network, unix for the Unix sockets, or all; may be repeated")
	p.StringArrayVar(&f.initiators, "initiator", nil, "iSCSI `NAME[,ro]` of an initiator; may be repeated")
	p.StringArrayVar(&f.users, "user", nil, "CHAP user `NAME[,ro][=FILE]` with its secret in a file; may be repeated")
	p.StringArrayVar(&f.tls, "tls", nil, "`NAME[,ro]` in a client certificate, at the NBD server; may be repeated")
	p.StringVar(&f.mutual, "mutual", "", "`NAME=FILE`: the target's own name and secret, for mutual CHAP")
	p.Var(&f.readOnly, "read-only", "on: hosts may only read")
	p.Var(&f.sharing, "sharing", "on: several clients may write at a time")
	p.Var(&f.requireAuth, "require-auth", "off: with --user or --tls, let the listed hosts use the protocol that can check neither")

	c.AddCommand(set, showAccessCommand(r), clearAccessCommand(r))
	return c
}

const disconnectUsage = "disconnect the hosts that the new rules do not admit"

// setAccess replaces the rules. Without --yes, the daemon names the hosts that it would disconnect.
func setAccess(c *cobra.Command, d *client.Client, volume string, a api.Access) (api.Access, error) {
	if !cli.HasYes(c) {
		a.KeepSessions = new(true)
	}
	return d.SetAccess(c.Context(), volume, a)
}

func clearAccessCommand(r *cli.Remote) *cobra.Command {
	c := &cobra.Command{
		Use:         "clear VOLUME",
		Short:       "Remove all access rules, which closes the volume to other computers and users",
		Args:        cobra.ExactArgs(1),
		Example:     "  weir volume access clear web",
		Annotations: cli.Properties{Target: cli.TheServer, Destructive: true}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Access, error) {
			return setAccess(c, d, args[0], api.Access{})
		}, showAccess),
	}

	c.Flags().Bool("yes", false, disconnectUsage)
	return c
}

func showAccessCommand(r *cli.Remote) *cobra.Command {
	c := &cobra.Command{
		Use:         "show VOLUME",
		Short:       "Show the access rules of a volume",
		Args:        cobra.ExactArgs(1),
		Example:     "  weir volume access show web",
		Annotations: cli.Properties{Target: cli.TheServer}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Access, error) {
			a, err := d.Access(c.Context(), args[0])
			warnOfBypass(c, r, args[0], a)
			return a, err
		}, showAccess),
	}

	cli.AddWatch(c)
	return c
}

func warnOfBypass(c *cobra.Command, r *cli.Remote, volume string, a api.Access) {
	if a.Warning != "" {
		r.Warn(c, api.Step("warning: "+a.Warning+". To close that protocol, run", api.RequireAuthCommand(volume)))
	}
}

// apply changes a according to the flags that were given.
func (f *accessFlags) apply(c *cobra.Command, a *api.Access) error {
	given := func(name string) bool { return c.Flags().Changed(name) }
	if given("host") {
		// Adding a host would leave these volumes open, so the flag narrows them.
		isEverybody := func(e api.AccessEntry) bool { return strings.HasSuffix(e.Name, "/0") && !e.ReadOnly }
		if a.Unconfirmed || slices.ContainsFunc(a.Hosts, isEverybody) {
			a.Hosts, a.Unconfirmed = nil, false
		}
		a.Hosts = withEntries(a.Hosts, f.hosts)
	}
	if given("initiator") {
		a.Initiators = withEntries(a.Initiators, f.initiators)
	}
	if given("tls") {
		a.TLS = withEntries(a.TLS, f.tls)
	}
	if given("read-only") {
		a.ReadOnly = bool(f.readOnly)
	}
	if given("sharing") {
		a.Sharing = bool(f.sharing)
	}
	if given("require-auth") {
		a.RequireAuth = new(bool(f.requireAuth))
	}

	var errs []error
	if given("user") {
		a.Users = nil
		for _, s := range nonEmpty(f.users) {
			u, err := f.user(s)
			errs, a.Users = append(errs, err), append(a.Users, u)
		}
	}

	if given("mutual") {
		a.Mutual = nil
		if f.mutual != "" {
			u, err := f.user(f.mutual)
			errs, a.Mutual = append(errs, err), &u
		}
	}

	return errors.Join(errs...)
}

// user reads NAME[,ro][=FILE].
func (f *accessFlags) user(s string) (api.AccessUser, error) {
	name, file, hasFile := strings.Cut(s, "=")
	e := accessEntry(name)
	u := api.AccessUser{Name: e.Name, ReadOnly: e.ReadOnly}
	if !hasFile {
		return u, nil
	}

	secret, err := f.secret(file)
	if err != nil {
		return u, fmt.Errorf("%w: secret of user %s: %w", exit.ErrUsage, u.Name, err)
	}
	if caveat := textfile.Caveat(secret); caveat != "" {
		fmt.Fprintf(f.stderr, "secret of user %s: %s\n", u.Name, caveat)
	}

	u.Secret = secret
	return u, nil
}

// secretFileMax limits the size of a secret's file, in bytes.
const secretFileMax = 4096

// secret reads a one-line secret from a file, or from standard input for "-". Standard input can
// supply only one secret.
func (f *accessFlags) secret(file string) (string, error) {
	in := f.stdin
	if file == "-" {
		if f.stdin == nil {
			return "", errors.New("only one secret can be read from standard input")
		}
		f.stdin = nil
	} else {
		h, err := os.Open(file)
		if err != nil {
			return "", err
		}
		defer h.Close()
		in = h
	}

	b, err := io.ReadAll(io.LimitReader(in, secretFileMax))
	if err != nil {
		return "", err
	}
	return textfile.Password(b)
}

// withEntries returns the entries after the values of a flag were added. A value replaces the entry
// of its name, and an empty one removes all present entries.
func withEntries(present []api.AccessEntry, values []string) []api.AccessEntry {
	out := []api.AccessEntry{}
	if !slices.Contains(values, "") {
		out = append(out, present...)
	}

	for _, value := range nonEmpty(values) {
		added := accessEntry(value)
		out = slices.DeleteFunc(out, func(e api.AccessEntry) bool { return strings.EqualFold(e.Name, added.Name) })
		out = append(out, added)
	}
	return out
}

// accessEntry reads NAME or NAME,ro.
func accessEntry(s string) api.AccessEntry {
	name, ro := strings.CutSuffix(s, ",ro")
	return api.AccessEntry{Name: name, ReadOnly: ro}
}

func nonEmpty(list []string) []string {
	var out []string
	for _, s := range list {
		if s != "" {
			out = append(out, s)
		}
	}
	return out
}

func showAccess(p *output.Printer, a api.Access) {
	entries := func(kind string, list []api.AccessEntry) {
		for _, e := range list {
			p.Row(kind, e.Name, permissionText(e.ReadOnly || a.ReadOnly))
		}
	}

	if a.LocalOnly {
		p.Row("privileged clients", "on this computer", permissionText(a.ReadOnly))
	} else if len(a.Hosts)+len(a.Initiators)+len(a.Users)+len(a.TLS) == 0 {
		p.Row("everybody", "-", permissionText(a.ReadOnly))
	}

	entries("host", a.Hosts)
	entries("initiator", a.Initiators)
	for _, u := range a.Users {
		p.Row("user", u.Name, permissionText(u.ReadOnly || a.ReadOnly))
	}

	entries("tls", a.TLS)
	if a.Mutual != nil {
		p.Row("target answers as", a.Mutual.Name)
	}

	if a.Unconfirmed {
		p.Line("the upgrade has set these hosts; narrow or confirm them with --host")
	}
	if a.Sharing {
		p.Line("several clients may write at a time")
	} else {
		p.Line("one client may write at a time")
	}

	for _, x := range a.Protocols {
		p.Line("%s is %s", x.Title(), x.Text)
	}
}

func permissionText(readOnly bool) string {
	if readOnly {
		return "reads"
	}
	return "reads and writes"
}
