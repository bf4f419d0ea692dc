package operate

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/contexts"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// ContextCommand returns weir context.
func ContextCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "context",
		Short: "Manage saved connections to daemons",
		Long: "A context holds a daemon's address, its certificate or fingerprint, and the path of your token file. Contexts are stored in\n" +
			"weir/contexts.yaml in your configuration directory.\n\n" +
			"A command uses the first of these that is set: --context; --admin, --data or --service; WEIR_CONTEXT; WEIR_ADMIN or WEIR_DATA;\n" +
			"the current context; the daemon on this computer.",
		Example: "  weir context add gw1 --admin https://gw1.example:8480 --ca gw1.crt --token-file gw1.token\n" +
			"  weir context list\n" +
			"  weir context use gw1",
	}
	c.AddCommand(contextList(), contextUse(), contextAdd(), contextRemove())
	return c
}

// listedContext is an entry of weir context list.
type listedContext struct {
	contexts.Context
	Current bool `json:"current"`
}

func contextList() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:     "list",
		Short:   "List the contexts",
		Args:    cobra.NoArgs,
		Example: "  weir context list",
		RunE: func(c *cobra.Command, _ []string) error {
			list := []listedContext{}
			err := withContexts(false, func(s *contexts.Set) error {
				for _, x := range s.Contexts {
					list = append(list, listedContext{x, x.Name == s.Current})
				}
				return nil
			})
			if err != nil {
				return err
			}
			return output.Print(c, asJSON, list, func(p *output.Printer) { showContexts(p, list) })
		},
	}

	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

func showContexts(p *output.Printer, list []listedContext) {
	if len(list) == 0 {
		render.Advice(p, "", api.Step("no contexts; to add one, run", "weir context add NAME --admin https://HOST:8480 --fingerprint SHA256 --token-file FILE"))
		return
	}

	p.Row("", "NAME", "ADMIN", "KNOWN BY", "TOKEN")

	for _, c := range list {
		mark, by := "", cmp.Or(c.CAFile, "the machine's authorities")
		if c.Current {
			mark = "*"
		}
		if c.Fingerprint != "" {
			by = "fingerprint " + c.Fingerprint[:min(16, len(c.Fingerprint))] + "…"
		}
		p.Row(mark, c.Name, c.Admin, by, output.OrDash(c.TokenFile))
	}
}

func contextUse() *cobra.Command {
	var none bool
	c := &cobra.Command{
		Use:     "use CONTEXT",
		Short:   "Make a context the current one",
		Args:    cobra.MaximumNArgs(1),
		Example: "  weir context use gw1",
		RunE: func(_ *cobra.Command, args []string) error {
			name := ""
			if len(args) > 0 {
				name = args[0]
			}
			if (name == "") != none {
				return fmt.Errorf("%w: give a name, or --none", exit.ErrUsage)
			}
			return withContexts(true, func(s *contexts.Set) error { return s.Use(name) })
		},
	}

	c.Flags().BoolVar(&none, "none", false, "unset the current context")
	return c
}

func contextAdd() *cobra.Command {
	var in contexts.Context
	var replace, use bool
	c := &cobra.Command{
		Use:   "add NAME --admin ADDRESS [--fingerprint SHA256 | --ca FILE] [--token-file FILE]",
		Short: "Save a daemon's address and credentials under a name",
		Args:  cobra.ExactArgs(1),
		Long: "Saves a daemon's address and credentials under a name. The first context that you add becomes the current one.\n" +
			"The command does not contact the daemon. To test the context, run: weir status --context NAME",
		Example: "  weir context add gw1 --admin https://gw1.example:8480 --ca gw1.crt --token-file gw1.token",
		RunE: func(_ *cobra.Command, args []string) error {
			in.Name = args[0]

			for _, file := range []*string{&in.CAFile, &in.TokenFile} {
				if *file == "" {
					continue
				}
				abs, err := filepath.Abs(*file)
				if err != nil {
					return err
				}
				*file = abs
			}

			if err := in.Check(); err != nil {
				return fmt.Errorf("%w: %w", exit.ErrUsage, err)
			}

			return withContexts(true, func(s *contexts.Set) error {
				first := len(s.Contexts) == 0
				err := s.Add(in, replace)
				if err == nil && (use || first) {
					err = s.Use(in.Name)
				}
				return err
			})
		},
	}

	f := c.Flags()
	f.StringVar(&in.Admin, "admin", "", "`ADDRESS` of the daemon: HOST:PORT or a URL")
	f.StringVar(&in.Fingerprint, "fingerprint", "", "`SHA256` fingerprint of the daemon's certificate, which it prints at startup")
	f.StringVar(&in.CAFile, "ca", "", "`FILE` with the daemon's certificate or its CA, instead of --fingerprint")
	f.StringVar(&in.TokenFile, "token-file", "", "`FILE` with your token")
	f.BoolVar(&replace, "replace", false, "replace a context of the same name")
	f.BoolVar(&use, "use", false, "make it the current one")
	_ = c.MarkFlagRequired("admin") // the flag exists
	return c
}

func contextRemove() *cobra.Command {
	return &cobra.Command{
		Use:     "remove CONTEXT",
		Short:   "Remove a context, but not its token file",
		Args:    cobra.ExactArgs(1),
		Example: "  weir context remove gw1",
		RunE: func(_ *cobra.Command, args []string) error {
			return withContexts(true, func(s *contexts.Set) error { return s.Remove(args[0]) })
		},
	}
}

// withContexts loads the contexts file and calls f. If change is true and f succeeds, it saves the
// file.
func withContexts(change bool, f func(*contexts.Set) error) error {
	path, err := contexts.Path()
	if err != nil {
		return err
	}

	s, err := contexts.Read(path)
	if err != nil {
		return cli.ContextError(err)
	}
	if err := f(s); err != nil || !change {
		return cli.ContextError(err)
	}
	return contexts.Write(path, s)
}
