package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/contexts"
	"github.com/weirstor/weir/admin/partial"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/target/textfile"
)

// Remote holds the flags that select a daemon and the output format.
type Remote struct {
	context, admin, data, service string
	token, ca, fingerprint        string
	JSON                          bool

	// An invocation chooses among several packaged services, if no daemon is named.
	chosen    Service
	choiceErr error

	connected Service // the packaged service that Connect has used, if any

	// collect replaces Print while a list is put together from several services.
	collect func(v any, show func(*output.Printer)) error
}

// serviceFlag is the value of --service. It also leads from a command to its Remote.
type serviceFlag struct{ remote *Remote }

func (f serviceFlag) String() string { return f.remote.service }
func (f serviceFlag) Type() string   { return "string" }

func (f serviceFlag) Set(name string) error {
	f.remote.service = name
	return nil
}

// AddFlags adds the connection flags and --json to c and its subcommands.
func (r *Remote) AddFlags(c *cobra.Command) {
	p := c.PersistentFlags()
	p.StringVar(&r.context, "context", "", "saved `CONTEXT` that selects the daemon; see weir context (WEIR_CONTEXT)")
	p.StringVar(&r.admin, "admin", "", "`ADDRESS` of the daemon (WEIR_ADMIN; default "+client.DefaultAddress+")")
	p.StringVar(&r.data, "data", "", "data `DIR` of the daemon, from which its address is read (WEIR_DATA)")
	p.Var(serviceFlag{r}, "service", "packaged `SERVICE` of this computer: provider, gateway or source (default: the one that can answer)")
	p.StringVar(&r.token, "token-file", "", "`FILE` with an API token (or WEIR_TOKEN); not needed for a local daemon of the same user")
	p.StringVar(&r.ca, "ca", "", "`FILE` with the daemon's certificate or its CA, for https addresses")
	p.StringVar(&r.fingerprint, "fingerprint", "", "`SHA256` fingerprint that the daemon prints at startup, instead of --ca (WEIR_FINGERPRINT)")
	p.BoolVar(&r.JSON, "json", false, "print JSON")
}

// Connect returns a client for the daemon. The flags take precedence, then the environment, the
// current context, the packaged services and the default address.
func (r *Remote) Connect() (*client.Client, error) {
	known, err := r.selectedContext()
	if err != nil {
		return nil, err
	}

	opt := client.Options{Address: r.admin, Data: r.data, Fingerprint: r.fingerprint}
	if known.Name != "" {
		opt.Address = known.Admin
	} else if opt.Address == "" && opt.Data == "" && r.service == "" {
		opt.Address, opt.Data = os.Getenv("WEIR_ADMIN"), os.Getenv("WEIR_DATA")
	}

	if opt.Token, err = r.readToken(known.TokenFile); err != nil {
		return nil, err
	}

	if r.service != "" || cmp.Or(opt.Address, opt.Data, opt.Token) == "" {
		if r.connected, err = r.packagedService(); err != nil {
			return nil, err
		}
		opt.Data = r.connected.data
	}

	if opt.Fingerprint == "" && r.ca == "" {
		opt.Fingerprint = known.Fingerprint
	}

	if file := cmp.Or(r.ca, known.CAFile); file != "" && opt.Fingerprint == "" {
		if opt.Certificate, err = textfile.Read(file); err != nil {
			return nil, fmt.Errorf("%w: certificate: %w", exit.ErrUsage, err)
		}
	}

	if opt.Fingerprint == "" && len(opt.Certificate) == 0 && known.Name == "" {
		opt.Fingerprint = os.Getenv("WEIR_FINGERPRINT")
	}
	return client.New(opt)
}

// packagedService returns the running service to connect to, or the zero Service if the computer
// has none.
func (r *Remote) packagedService() (s Service, err error) {
	switch {
	case r.service != "":
		s, err = ReadInstallation().named(r.service)
	case r.chosen != Service{} || r.choiceErr != nil:
		s, err = r.chosen, r.choiceErr
	default:
		all, err := ReadInstallation().services()
		if len(all) == 0 {
			return Service{}, err
		}
		s = all[0]
	}

	if err != nil {
		return Service{}, err
	}
	return s, s.checkRunning()
}

// namesDaemon reports whether the flags, the environment or a context select the daemon.
func (r *Remote) namesDaemon() bool {
	known, err := r.selectedContext()
	flags := cmp.Or(r.admin, r.data, r.service, r.token)
	environment := cmp.Or(os.Getenv("WEIR_ADMIN"), os.Getenv("WEIR_DATA"), os.Getenv("WEIR_TOKEN"))
	return err != nil || cmp.Or(known.Name, flags, environment) != ""
}

// UsesServices reports whether Connect would choose among the packaged services of this computer.
func (r *Remote) UsesServices() bool { return !r.namesDaemon() && len(ReadInstallation().Roles) > 0 }

// several returns the node and the gateways among which the command must choose, or else nil.
func (r *Remote) several() []Service {
	if r.namesDaemon() {
		return nil
	}
	all, _ := ReadInstallation().services() // Connect reports the error
	if len(all) < 2 {
		return nil
	}
	return all
}

// UseData makes Connect choose the daemon with this data directory.
func (r *Remote) UseData(dir string) { r.data = dir }

// readToken returns the token from --token-file, the context's token file or the environment, in
// that order, or "" if there is none. The environment's token is therefore never sent to a context
// that has its own.
func (r *Remote) readToken(ofContext string) (string, error) {
	token, err := textfile.EnvToken("WEIR_TOKEN")
	if file := cmp.Or(r.token, ofContext); file != "" {
		token, err = textfile.ReadToken(file)
	}
	if err != nil && !errors.Is(err, textfile.ErrEmpty) {
		return "", fmt.Errorf("%w: token: %w", exit.ErrUsage, err)
	}
	return token, nil
}

// Call returns a command body that connects, runs call and prints the result, as JSON or through
// show. If show is nil, it prints nothing.
//
//go:noinline
func Call[T any](r *Remote, call func(c *cobra.Command, d *client.Client, args []string) (T, error), show func(p *output.Printer, v T)) func(*cobra.Command, []string) error {
	return r.body(show != nil, func(c *cobra.Command, d *client.Client, args []string) (result, error) {
		v, err := call(c, d, args)
		return result{v, func(p *output.Printer) { show(p, v) }}, err
	})
}

// result is the response to a command, with the function that prints it as text.
type result struct {
	value any
	show  func(*output.Printer)
}

// body is the part of Call that need not be compiled for each type of response.
//
//go:noinline
func (r *Remote) body(prints bool, call func(*cobra.Command, *client.Client, []string) (result, error)) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		d, err := r.Connect()
		if err != nil {
			return err
		}
		defer d.Close()
		res, err := call(c, d, args)
		if !prints {
			return err
		}
		return r.PrintPartial(c, res.value, err, res.show)
	}
}

// PrintPartial is like Print for a result that came with err, which it returns. If only some parts
// have failed, it shows the others. With --json it does not, so that a script cannot take that for
// the complete result.
func (r *Remote) PrintPartial(c *cobra.Command, v any, err error, show func(*output.Printer)) error {
	if err != nil && (r.JSON || !partial.Is(err) || reflect.ValueOf(v).IsZero()) {
		return err
	}
	printErr := r.Print(c, v, show)
	return cmp.Or(err, printErr)
}

// Print prints v as JSON if --json is set, and otherwise runs show.
func (r *Remote) Print(c *cobra.Command, v any, show func(*output.Printer)) error {
	showWithNames := func(p *output.Printer) {
		p.Status = r.lazyStatus(c, v)
		show(p)
	}

	if r.collect != nil {
		return r.collect(v, showWithNames)
	}
	return output.Print(c, r.JSON, v, showWithNames)
}

// Warn prints a line to standard error, unless --json is set, because scripts may read both streams
// as JSON.
func (r *Remote) Warn(c *cobra.Command, line string) {
	if !r.JSON {
		fmt.Fprintln(c.ErrOrStderr(), line)
	}
}

// Do connects to the daemon, runs call and closes the connection.
func (r *Remote) Do(call func(*client.Client) error) error {
	d, err := r.Connect()
	if err != nil {
		return err
	}
	defer d.Close()
	return call(d)
}

// WithRemoteFlags calls r.AddFlags and returns c.
func WithRemoteFlags(r *Remote, c *cobra.Command) *cobra.Command {
	r.AddFlags(c)
	return c
}

// selectedContext returns the context named by the command line or the environment, or else the
// current one. It returns the zero Context if the daemon is selected in another way or not at all.
func (r *Remote) selectedContext() (contexts.Context, error) {
	name, current := r.context, false
	switch {
	case r.service != "" && cmp.Or(name, r.admin, r.data) != "":
		return contexts.Context{}, fmt.Errorf("%w: --service names a daemon, and so does --context, --admin or --data: give one of them", exit.ErrUsage)
	case name != "" && (r.admin != "" || r.data != ""):
		return contexts.Context{}, fmt.Errorf("%w: --context names a daemon, and so does --admin or --data: give one of them", exit.ErrUsage)
	case name != "":
	case r.admin != "" || r.data != "" || r.service != "":
		return contexts.Context{}, nil
	case os.Getenv("WEIR_CONTEXT") != "":
		name = os.Getenv("WEIR_CONTEXT")
	case os.Getenv("WEIR_ADMIN") != "" || os.Getenv("WEIR_DATA") != "":
		return contexts.Context{}, nil
	default:
		current = true
	}

	path, err := contexts.Path()
	if err != nil {
		if current {
			return contexts.Context{}, nil // without a configuration directory there are no contexts
		}
		return contexts.Context{}, err
	}

	s, err := contexts.Read(path)
	if err != nil {
		return contexts.Context{}, ContextError(err)
	}
	if name = cmp.Or(name, s.Current); name == "" {
		return contexts.Context{}, nil
	}

	c, err := s.Get(name)
	return c, ContextError(err)
}

// ContextError adds an exit code and advice to an error from the contexts file.
func ContextError(err error) error {
	switch {
	case errors.Is(err, contexts.ErrUnknown):
		return api.WithAdvice(fmt.Errorf("%w: %w", api.ErrNotFound, err),
			api.Step("to see the saved contexts, run", "weir context list"),
			api.Step("to save one", "weir context add"))
	case errors.Is(err, contexts.ErrTaken):
		return api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "give another name, or --replace")
	case errors.Is(err, contexts.ErrInvalid):
		return fmt.Errorf("%w: %w", exit.ErrUsage, err)
	}
	return err
}

// FromCall completes c as a command that makes a single API call. The call's path parameters become
// the arguments, a long call shows progress, and a GET call gets --watch. c.Use must be only the
// command's name. in is the input that the command's flags fill, or nil. show is nil for a call
// without a result.
func FromCall[In, Out any](r *Remote, call calls.Call[In, Out], in *In, show func(*output.Printer, Out), c *cobra.Command) *cobra.Command {
	params := call.PathParams()
	ofGroup := slices.Equal(params, []string{"group"})
	if c.Args = cobra.ExactArgs(len(params)); ofGroup {
		c.Use, c.Args = c.Use+" [GROUP]", cobra.MaximumNArgs(1)
	} else if len(params) > 0 {
		c.Use += " " + strings.ToUpper(strings.Join(params, " "))
	}

	c.Short = cmp.Or(c.Short, call.Summary)

	c.RunE = Call(r, func(c *cobra.Command, d *client.Client, args []string) (out Out, err error) {
		if ofGroup {
			group, err := lookup.Group(c, d, args)
			if err != nil {
				return out, err
			}
			args = []string{group}
		}
		b := output.NewBar(c.ErrOrStderr(), r.JSON)
		defer b.Close()
		return client.Follow(c.Context(), d, call, call.At(*cmp.Or(in, new(In)), args), b.Report)
	}, show)

	if call.Method == http.MethodGet {
		AddWatch(c)
	}
	return c
}
