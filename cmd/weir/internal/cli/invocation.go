package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/target/shell"
)

// callsDaemon is the annotation of the commands that addInvocation has wrapped.
const callsDaemon = "weir-calls-daemon"

// invocation is one run of a command that calls a daemon.
type invocation struct {
	command *cobra.Command
	args    []string
	remote  *Remote
	target  Target
	subject subject

	services []Service // the node and its gateways; nil unless the command must choose among them
}

// addInvocation makes a command that has the connection flags choose its daemon, and accept the
// name of a volume for a group. The daemon is chosen by reading only, before the command's body
// runs, so that a change is never sent to two daemons.
func addInvocation(c *cobra.Command) {
	flag, body := c.Flag("service"), c.RunE
	if flag == nil || body == nil {
		return
	}

	if c.Annotations == nil {
		c.Annotations = map[string]string{}
	}
	c.Annotations[callsDaemon] = "true"

	c.RunE = func(c *cobra.Command, args []string) error {
		in := &invocation{
			command: c,
			args:    slices.Clone(args),
			remote:  flag.Value.(serviceFlag).remote,
			target:  propertiesOf(c).Target,
			subject: subjectOf(c, args),
		}
		return in.remote.adviseOnRefusal(in.run(body))
	}
}

func (in *invocation) run(body func(*cobra.Command, []string) error) error {
	// Connect reports a failed choice, so that a mistake in the command line comes first.
	if all := in.remote.several(); all != nil {
		in.services = all
		if in.isList() {
			return in.listAtEach(body)
		}
		in.remote.chosen, in.remote.choiceErr = in.choose()
	}

	if err := in.resolveGroups(); err != nil {
		return err
	}
	in.noteVolumeMeant()
	return in.referToGateway(body(in.command, in.args))
}

// note prints a remark to the standard error, except with --json.
func (in *invocation) note(format string, args ...any) {
	in.remote.Warn(in.command, output.Escape("note: "+fmt.Sprintf(format, args...), ""))
}

// given reports whether the command line has one of the flags.
func (in *invocation) given(flags ...string) bool {
	return slices.ContainsFunc(flags, in.command.Flags().Changed)
}

// flag returns the value of a flag that the command has.
func (in *invocation) flag(name string) string { return in.command.Flag(name).Value.String() }

// referToGateway names the gateway that can answer a command which a node has refused for its role.
func (in *invocation) referToGateway(err error) error {
	needsGateway := in.target == TheGateway || in.target == TheServer || in.target == EachGateway
	if !needsGateway || in.subject.name == "" || !errors.Is(err, api.ErrUnsupported) {
		return err
	}

	var st api.Status
	_ = in.remote.Do(func(d *client.Client) (err error) { // without a status, the node's advice stays
		st, err = d.Status(in.command.Context())
		return err
	})

	groups := lookup.GroupsNamed(st, in.subject.object())
	if st.Role != api.RoleProvider || len(groups) != 1 || groups[0].Gateway == nil {
		return err
	}

	refusal := *api.ProblemOf(err)
	gateway := groups[0].Gateway.Name
	if propertiesOf(in.command).Destructive {
		refusal.Action = api.Steps(
			fmt.Sprintf("nothing was changed; %s names the live data, which gateway %s has", in.subject.object(), gateway),
			api.Step("if you mean an outdated copy, use the name that its own gateway shows; to see that name, run there",
				"weir status"))
		return &refusal
	}

	// A gateway knows its groups and volumes without its own name in front.
	words := in.words()
	for i, word := range words {
		words[i] = strings.TrimPrefix(word, gateway+"/")
	}

	refusal.Action = api.Step("to send the command to the gateway, run on "+gateway, shell.Join(words...))
	return &refusal
}

// connectionFlags select a daemon, and are left out of a command for another one.
var connectionFlags = []string{"context", "admin", "data", "service", "token-file", "ca", "fingerprint"}

// words returns the command line, without the connection flags.
func (in *invocation) words() []string {
	words := slices.Concat(strings.Fields(in.command.CommandPath()), in.args)
	in.command.Flags().Visit(func(f *pflag.Flag) {
		if slices.Contains(connectionFlags, f.Name) {
			return
		}

		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}

		for _, value := range values {
			switch {
			case f.NoOptDefVal == "":
				words = append(words, "--"+f.Name, value)
			case value == f.NoOptDefVal:
				words = append(words, "--"+f.Name)
			default:
				words = append(words, "--"+f.Name+"="+value)
			}
		}
	})
	return words
}

// at returns the command line for one service.
func (in *invocation) at(s Service) string {
	return shell.Join(append(in.words(), "--service", s.Name)...)
}
