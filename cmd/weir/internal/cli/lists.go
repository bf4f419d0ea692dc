package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// section is the part of a list that one service has given.
type section struct {
	service Service
	json    json.RawMessage
	text    bytes.Buffer
}

// isList reports whether the command only lists, and names no object.
func (in *invocation) isList() bool {
	if in.subject.name != "" || len(in.args) > 0 || in.given("group", "plan") {
		return false
	}
	if in.target == EachDaemonInText {
		return !in.remote.JSON
	}
	return in.target == EachCluster || in.target == EachDaemon || in.target == EachGateway
}

// listed returns the services that have a part of the list.
func (in *invocation) listed() []Service {
	switch in.target {
	case EachGateway:
		return in.gateways()
	case EachCluster:
		var clusters []string
		isKnown := func(ctx context.Context, d *client.Client) (bool, error) {
			st, err := d.Status(ctx)
			if err != nil || st.Cluster == nil {
				return false, err
			}
			known := slices.Contains(clusters, st.Cluster.ID)
			clusters = append(clusters, st.Cluster.ID)
			return known, nil
		}

		repeated := in.holders(in.services, isKnown)
		return slices.DeleteFunc(slices.Clone(in.services), func(s Service) bool { return slices.Contains(repeated, s) })
	}
	return in.services
}

// listAtEach runs a list command at each service, and prints the results together. It returns the
// error of the first service, and warns of those of the others.
func (in *invocation) listAtEach(body func(*cobra.Command, []string) error) error {
	c, r := in.command, in.remote
	ctx := c.Context()
	defer func() { r.collect = nil }()

	var sections []*section
	var firstErr error
	for i, s := range in.listed() {
		r.chosen = s
		r.collect = func(v any, show func(*output.Printer)) (err error) {
			part := &section{service: s}
			if part.json, err = encodeJSON(api.Filled(v)); err != nil {
				return err
			}
			sections = append(sections, part)
			return output.Text(&part.text, show)
		}

		// A service that hangs must not hold back the parts of the others.
		limited, cancel := context.WithTimeout(ctx, watchCallTimeout)
		if i > 0 {
			c.SetContext(limited)
		}
		err := r.adviseOnRefusal(body(c, in.args))
		c.SetContext(ctx)
		cancel()

		switch {
		case err == nil:
		case ctx.Err() != nil, errors.Is(err, exit.ErrUsage), i == 0 && r.JSON:
			return err
		case i == 0:
			firstErr = err
		default:
			r.ReportMissing(c, s, err)
		}
	}

	if r.JSON && len(sections) > 0 {
		return printMerged(c, sections)
	}
	printErr := in.printSections(sections, firstErr != nil)
	return cmp.Or(firstErr, printErr)
}

// printSections prints the sections that are not empty, or else the first one.
func (in *invocation) printSections(sections []*section, incomplete bool) error {
	shown := slices.DeleteFunc(slices.Clone(sections), func(s *section) bool { return isEmpty(s.json) })
	if len(shown) == 0 && !incomplete {
		shown = sections[:min(len(sections), 1)]
	}

	var out bytes.Buffer
	for i, s := range shown {
		if i > 0 {
			out.WriteString("\n")
		}
		if len(shown) > 1 || incomplete {
			fmt.Fprintf(&out, "At %s (--service %s):\n", s.service.Title, s.service.Name)
		}
		out.Write(s.text.Bytes())
	}

	_, err := out.WriteTo(in.command.OutOrStdout())
	return err
}

// isEmpty reports whether a result is an empty array, or an object whose arrays are all empty.
func isEmpty(result json.RawMessage) bool {
	var fields map[string]json.RawMessage
	if json.Unmarshal(result, &fields) != nil {
		return len(elements(result)) == 0
	}
	for _, field := range fields {
		if len(elements(field)) > 0 {
			return false
		}
	}
	return true
}

// elements returns the elements of a JSON array, and nil for any other value.
func elements(array json.RawMessage) (all []json.RawMessage) {
	_ = json.Unmarshal(array, &all) // any other value leaves all empty
	return all
}

// printMerged prints the first result, with the items of the others appended. The items are the
// result itself, or its field "items". Any other result stays as it is.
func printMerged(c *cobra.Command, sections []*section) error {
	var own int
	var items []json.RawMessage
	for i, s := range sections {
		var list struct{ Items []json.RawMessage }
		if json.Unmarshal(s.json, &list) != nil {
			list.Items = elements(s.json)
		}
		items = append(items, list.Items...)
		if i == 0 {
			own = len(items)
		}
	}

	first := sections[0].json
	if len(items) == own {
		return output.Print(c, true, first, nil)
	}

	var fields map[string]any
	decoder := json.NewDecoder(bytes.NewReader(first))
	decoder.UseNumber() // positions and sizes need all 64 bits
	if decoder.Decode(&fields) != nil || fields == nil {
		return output.Print(c, true, items, nil)
	}

	fields["items"] = items
	return output.Print(c, true, fields, nil)
}

// encodeJSON encodes v with the escapes of output.Print.
func encodeJSON(v any) (json.RawMessage, error) {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(v)
	return out.Bytes(), err
}

// ReportMissing warns that the output lacks the part of a service. With --json, the warning is a
// problem on the standard error.
func (r *Remote) ReportMissing(c *cobra.Command, s Service, err error) {
	if errors.Is(c.Context().Err(), context.Canceled) {
		return
	}

	problem := *api.ProblemOf(err)
	problem.Detail = "the output leaves out " + s.Title + ": " + problem.Detail
	if r.JSON {
		_ = json.NewEncoder(c.ErrOrStderr()).Encode(problem) // there is nowhere left to report a write error
		return
	}

	text := strings.TrimSuffix(api.Steps("warning: "+problem.Detail, problem.Action), "\n")
	fmt.Fprintln(c.ErrOrStderr(), output.Escape(text, "\n"))
}

// Others returns the services of this computer besides the one to which Connect goes. It returns
// none if the command line or the environment names a daemon.
func (r *Remote) Others() []Service {
	if all := r.several(); all != nil {
		return all[1:]
	}
	return nil
}

// Status returns the status of the service.
func (s Service) Status(ctx context.Context) (st api.Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, questionTimeout)
	defer cancel()

	err = s.ask(func(d *client.Client) (err error) {
		st, err = d.Status(ctx)
		return err
	})
	return st, err
}

// DoAtEach is like Do for a call that only reads, and runs it concurrently at the Others too. It
// warns of a service that fails while others continue, unless that service only lacks the object.
// It returns an error if the call has failed at all of them.
func (r *Remote) DoAtEach(c *cobra.Command, call func(*client.Client) error) error {
	services := r.several()
	if services == nil {
		return r.Do(call)
	}

	var mu sync.Mutex
	var running sync.WaitGroup
	errs := make([]error, len(services))
	for i, s := range services {
		running.Go(func() {
			errs[i] = s.ask(call)
			if errs[i] != nil && !errors.Is(errs[i], api.ErrNotFound) {
				mu.Lock()
				defer mu.Unlock()
				r.ReportMissing(c, s, errs[i])
			}
		})
	}
	running.Wait()

	if slices.Contains(errs, nil) {
		return nil
	}
	return errs[0]
}
