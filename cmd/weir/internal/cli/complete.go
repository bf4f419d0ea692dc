package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirstor/weir/admin/client"
)

// completionTimeout limits how long completion waits for the daemon. After it, no names are
// offered.
const completionTimeout = 1500 * time.Millisecond

// completionBudget is the budget for listing points during completion, in points times volumes.
const completionBudget = 10_000

// Candidates describes the completions for an argument. The zero value offers none.
type Candidates struct {
	fixed []string        // a constant list
	files bool            // let the shell complete file names
	local func() []string // names that are known without the daemon
	fetch fetchFunc
}

// fetchFunc gets names from the daemon, each as "NAME\tDESCRIPTION". more is true if the shell must
// not add a space after a name.
type fetchFunc func(ctx context.Context, d *client.Client, typed string) (names []string, more bool, err error)

func fixedWords(list ...string) Candidates { return Candidates{fixed: list} }

// Completions for arguments that the daemon does not know.
var (
	FreeText  Candidates
	FileNames = Candidates{files: true}
)

// usageWords maps the upper-case words in usage lines and flag descriptions to their completions.
var usageWords = map[string]Candidates{
	"VOLUME": volumeNames, "VOLUME@POINT": PointNames, "VOLUME@NAME": newPoint, "VOLUME[@POINT]": volumeOrPoint, "VOLUME|VOLUME@POINT": volumeOrPoint,
	"GROUP": groupNames, "GATEWAY/GROUP": failoverNames, "DISK": diskNames, "CLONE": cloneNames, "PIN": pinNames, "SESSION": sessionNames, "JOB": jobNames,
	"NODE": nodeNames, "MACHINE": certificateNames, "JOIN-TOKEN": joinTokenNames, "USER": userNames, "TOKEN": tokenNames, "CONTEXT": contextNames,
	"RULE": ruleNames, "SILENCE": silenceNames, "KIND": fixedWords("raw", "block", "nbd"), "SCHEDULE": fixedWords("unlimited", "default"),
	"FILE": FileNames, "DIR": FileNames, "FILE|DIR": FileNames, "PATH": FileNames, "PLACE": FileNames, "SOURCE": FileNames, "TRACE": FileNames, "/dev/nbdN": FileNames,
	"PLAN": planNames, "RUN": FreeText, "SEED": seedNames, "SERVICE": fixedWords("provider", "gateway", sourceName), "GATEWAY": FreeText,
	"RECEIVER": receiverNames, "NAME": FreeText, "SIZE": FreeText, "SUBJECT": FreeText, "OF": FreeText, "WEIGHT": FreeText,
}

// candidatesFor returns the completions for a word of a usage line. The word is either in
// usageWords or a list of alternatives, of which the lower-case ones are offered.
func candidatesFor(word string) (o Candidates, known bool) {
	if o, known = usageWords[word]; known {
		return o, true
	}
	word = strings.Trim(word, "[].")
	if o, known = usageWords[word]; known || !strings.Contains(word, "|") {
		return o, known
	}
	return fixedWords(slices.DeleteFunc(strings.Split(word, "|"), func(w string) bool { return w != strings.ToLower(w) })...), true
}

// argumentsOf returns the words for the arguments in the first form of a usage line.
func argumentsOf(c *cobra.Command) (out []string) {
	for _, w := range strings.Fields(c.Use)[1:] {
		if w == "|" || w == "[flags]" || strings.HasPrefix(strings.TrimPrefix(w, "["), "-") {
			break
		}
		out = append(out, w)
	}
	return out
}

// addCompletions derives a command's completions from its usage line and its flag descriptions.
func addCompletions(c *cobra.Command) {
	var offers []Candidates
	for _, w := range argumentsOf(c) {
		o, _ := candidatesFor(w) // a test checks that every word is known
		offers = append(offers, o)
	}

	if c.ValidArgsFunction == nil && len(offers) > 0 {
		c.ValidArgsFunction = Complete(offers...)
	}

	flag := func(f *pflag.Flag) {
		name, _ := pflag.UnquoteUsage(f)
		if o, known := candidatesFor(name); known {
			_ = c.RegisterFlagCompletionFunc(f.Name, completeFlag(o)) // fails for an inherited flag, which is already registered
		}
	}

	c.Flags().VisitAll(flag)
	c.PersistentFlags().VisitAll(flag)
}

// completeFlag is like Complete, for the value of a flag.
func completeFlag(o Candidates) cobra.CompletionFunc {
	value := Complete(o)
	return func(c *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return value(c, nil, typed)
	}
}

// Complete returns a cobra completion function, given the candidates for each argument in order.
func Complete(offers ...Candidates) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		o := offers[min(len(args), len(offers)-1)]
		switch {
		case o.files:
			return nil, cobra.ShellCompDirectiveDefault
		case len(args) >= len(offers):
			return nil, cobra.ShellCompDirectiveNoFileComp
		case o.local != nil:
			return o.local(), cobra.ShellCompDirectiveNoFileComp
		case o.fetch == nil:
			return o.fixed, cobra.ShellCompDirectiveNoFileComp
		}

		names, more := o.names(c, typed)
		if more {
			return names, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

// names fetches the candidates from the daemon that the command line selects, or from each service
// of this computer. A daemon that fails adds none.
func (o Candidates) names(c *cobra.Command, typed string) (names []string, more bool) {
	value := func(flag string) string {
		if f := c.Flag(flag); f != nil {
			return f.Value.String()
		}
		return ""
	}

	r := &Remote{
		context:     value("context"),
		admin:       value("admin"),
		data:        value("data"),
		service:     value("service"),
		token:       value("token-file"),
		ca:          value("ca"),
		fingerprint: value("fingerprint"),
	}

	ctx, cancel := context.WithTimeout(c.Context(), completionTimeout)
	defer cancel()

	add := func(d *client.Client) error {
		found, continued, err := o.fetch(ctx, d, typed)
		if err != nil {
			return err
		}
		more = more || continued
		names = append(names, slices.DeleteFunc(found, func(n string) bool { return slices.Contains(names, n) })...)
		return nil
	}

	_ = r.Do(add) // a shell cannot show an error here
	for _, s := range r.Others() {
		_ = s.ask(add)
	}

	return slices.DeleteFunc(names, func(n string) bool { return !strings.HasPrefix(n, typed) }), more
}

// UnknownUsageWords returns the arguments in the usage line of c that have no completion. A test
// requires that there are none.
func UnknownUsageWords(c *cobra.Command) []string {
	return slices.DeleteFunc(argumentsOf(c), func(word string) bool {
		_, known := candidatesFor(word)
		return known
	})
}
