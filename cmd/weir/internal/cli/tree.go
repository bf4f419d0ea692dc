package cli

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// FinishTree gives every command at or below root the behaviour that its name, usage line and flags
// imply: --group, the choice of a daemon, volumes in place of groups, --watch, JSON without a result,
// shell completion, usage errors, and durations in days. Call it once, after all commands are added.
func FinishTree(root *cobra.Command) {
	for _, c := range allCommands(root) {
		addGroupFlag(c)
		addInvocation(c)
		addEmptyResult(c)
		addDefaultWatch(c)
		repeatIfWatched(c)
		addCompletions(c)
		wrapArgErrors(c)
	}

	wrapDurationFlags(root)
	for _, c := range allCommands(root) {
		c.Flags().VisitAll(makeDecimal)
		c.PersistentFlags().VisitAll(makeDecimal)
	}
}

// allCommands returns c and all commands below it.
func allCommands(c *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{c}
	for _, sub := range c.Commands() {
		all = append(all, allCommands(sub)...)
	}
	return all
}

// wrapArgErrors turns argument errors and unknown subcommands into usage errors.
func wrapArgErrors(c *cobra.Command) {
	if check := c.Args; check != nil {
		c.Args = func(c *cobra.Command, args []string) error {
			if err := errors.Join(check(c, args), c.ValidateRequiredFlags(), checkFlagGroups(c)); err != nil {
				return usageError(c, err, "usage: "+c.UseLine())
			}
			return nil
		}
	}
	if c.HasSubCommands() && c.RunE == nil {
		c.Args, c.RunE = cobra.ArbitraryArgs, unknownCommand
	}
}

// The annotations with which Cobra marks the members of a group of flags. Each value lists a
// group's names, separated by spaces.
const (
	exclusiveFlags = "cobra_annotation_mutually_exclusive"
	jointFlags     = "cobra_annotation_required_if_others_set"
	oneOfFlags     = "cobra_annotation_one_required"
)

// checkFlagGroups is like c.ValidateFlagGroups, but names the flags as users write them.
func checkFlagGroups(c *cobra.Command) (err error) {
	c.Flags().VisitAll(func(f *pflag.Flag) {
		for _, kind := range []string{exclusiveFlags, jointFlags, oneOfFlags} {
			for _, group := range f.Annotations[kind] {
				err = cmp.Or(err, checkFlagGroup(c, kind, strings.Fields(group)))
			}
		}
	})
	return cmp.Or(err, c.ValidateFlagGroups())
}

func checkFlagGroup(c *cobra.Command, kind string, names []string) error {
	var given, absent []string
	for _, name := range names {
		if c.Flags().Changed(name) {
			given = append(given, "--"+name)
		} else {
			absent = append(absent, "--"+name)
		}
	}

	switch {
	case kind == exclusiveFlags && len(given) > 1:
		return fmt.Errorf("%s cannot be used together", english.WordSeries(given, "and"))
	case kind == jointFlags && len(given) > 0 && len(absent) > 0:
		return fmt.Errorf("%s needs %s", given[0], english.WordSeries(absent, "and"))
	case kind == oneOfFlags && len(given) == 0:
		return fmt.Errorf("%s is required", english.WordSeries(absent, "or"))
	}

	return nil
}

// unknownCommand is the body of a command that only groups subcommands.
func unknownCommand(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return c.Help()
	}

	err := fmt.Errorf("%s has no command %q", c.CommandPath(), args[0])
	if hint := guessHint(c.CommandPath() + " " + args[0]); hint != "" {
		return usageError(c, err, hint)
	}

	c.SuggestionsMinimumDistance = 2
	if like := c.SuggestionsFor(args[0]); len(like) > 0 {
		var commands []string
		for _, name := range like {
			commands = append(commands, c.CommandPath()+" "+name)
		}
		return usageError(c, err, api.Step("did you mean", commands...))
	}

	return usageError(c, err, api.Step("see", c.CommandPath()+" --help"))
}

// addGroupFlag adds --group to a command with an optional GROUP argument.
func addGroupFlag(c *cobra.Command) {
	if strings.Contains(c.Use, "[GROUP]") && c.Flag("group") == nil {
		c.Flags().String("group", "", GroupHelp)
	}
}

// GroupHelp describes the flag --group where it replaces an argument.
const GroupHelp = "the `GROUP`, instead of the argument"

// durationFlag is a duration flag that also accepts the units of the configuration file, such as
// 7d.
type durationFlag struct{ pflag.Value }

func (f durationFlag) Set(s string) error {
	if f.Value.Set(s) == nil {
		return nil
	}
	d, err := config.ParseDuration(s)
	if err != nil {
		return err
	}
	return f.Value.Set(d.String())
}

// wrapDurationFlags turns every duration flag at or below c into a durationFlag.
func wrapDurationFlags(c *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		if f.Value.Type() != "duration" {
			return
		}
		f.Value = durationFlag{f.Value}
		if f.DefValue == "0s" {
			f.DefValue = "0" // for a type that it does not know, pflag hides the default only if it is "0"
		}
	}

	c.Flags().VisitAll(wrap)
	c.PersistentFlags().VisitAll(wrap)
	for _, sub := range c.Commands() {
		wrapDurationFlags(sub)
	}
}
