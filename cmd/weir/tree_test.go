package main

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

// sampleWords has a value for each word of a usage line that does not take any text.
var sampleWords = map[string]string{
	"GROUP": "shop", "GATEWAY/GROUP": "shop", "VOLUME": "db", "VOLUME@POINT": "db@1", "VOLUME@NAME": "db@noon",
	"WEIGHT": "5", "SIZE": "1G", "BYTES|none": "1G", "DAYS|none": "30", "DURATION|off": "1m", "KIND": "raw", "PLACE": "/disk.img",
}

// sampleLine returns a command line for the first form of a command's usage line.
func sampleLine(c *cobra.Command) string {
	words := strings.Fields(c.CommandPath())[1:]
	for _, word := range strings.Fields(c.Use)[1:] {
		if word == "|" || word == "[flags]" || strings.HasPrefix(word, "[-") {
			break
		}

		word = strings.Trim(word, "[].")
		if sample, ok := sampleWords[word]; ok {
			word = sample
		}
		word, _, _ = strings.Cut(word, "|")
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

// daemonCommands returns the commands at or below c that do nothing but call a daemon.
func daemonCommands(c *cobra.Command) (found []*cobra.Command) {
	changesThisComputer := slices.Contains([]string{"weir protect server", "weir volume detach"}, c.CommandPath())
	if c.Flag("service") != nil && !c.HasSubCommands() && !changesThisComputer {
		found = append(found, c)
	}
	for _, sub := range c.Commands() {
		found = append(found, daemonCommands(sub)...)
	}
	return found
}

// groupLines returns a command line for each place in which a command takes the group shop.
func groupLines(c *cobra.Command) (lines []string) {
	line := sampleLine(c)
	if strings.Contains(line, " shop") && c.Name() != "failover" { // see failovernames_test.go
		lines = append(lines, line)
	}

	if f := c.Flags().Lookup("group"); f != nil {
		line = strings.ReplaceAll(line, " shop", "")
		if word, _ := pflag.UnquoteUsage(f); word == "GROUPS" {
			line = strings.ReplaceAll(line, " db@", " ")
		} else if c.Name() != "move" {
			line = strings.TrimSuffix(line, " db")
		}
		lines = append(lines, line+" --group shop")
	}
	return lines
}

// A command makes the same requests for a group, whether it gets the group's name or a volume's.
func TestEveryCommandTakesAVolumeForItsGroup(t *testing.T) {
	t.Chdir(t.TempDir())
	for role, group := range map[api.Role]string{api.RoleGateway: "shop", api.RoleProvider: "gw1/shop"} {
		daemon := newFakeDaemon(t, role, "here", group+":orders", "other:db")
		daemon.refusal = api.ErrNotFound
		requestsOf := func(line string) ([]string, int) {
			_, _, code := weir(t.Context(), line+" --admin "+daemon.URL)
			isLookup := func(r string) bool { return strings.HasPrefix(r, "GET /status") || strings.Contains(r, "orders") }
			return slices.DeleteFunc(daemon.takeRequests(), isLookup), code
		}

		checked := 0
		for _, c := range daemonCommands(newRoot(io.Discard, io.Discard)) {
			for _, line := range groupLines(c) {
				want, wantCode := requestsOf(strings.ReplaceAll(line, " shop", " "+group))
				got, code := requestsOf(strings.ReplaceAll(line, " shop", " orders"))
				if !slices.Equal(got, want) || code != wantCode {
					t.Errorf("at a %s, weir %s with a volume: exit code %d and %q, want %d and %q", role, line, code, got, wantCode, want)
				}
				checked++
			}
		}

		if checked < 50 {
			t.Errorf("only %d command lines were checked", checked)
		}
	}
}

func TestVolumeInPlaceOfGroup(t *testing.T) {
	node := newFakeDaemon(t, api.RoleProvider, "here", "gw1/shop:db,logs,web", "gw1/web:site", "gw2/mail:db")
	node.refusal = api.ErrNotFound
	gateway := newFakeDaemon(t, api.RoleGateway, "here", "shop:db,logs")

	for _, x := range []struct {
		daemon        *fakeDaemon
		command       string
		change, error string // change is empty if none may be sent
	}{
		{node, "group quota web 1G", "/groups/web/", ""},
		{node, "group quota gw2/db 1G", "/groups/gw2/mail/", ""},
		{node, "group quota db 1G", "", "gw1/shop, gw2/mail"},
		{node, "group purge logs --yes", `"logs"`, "volumes db, logs, web"},
		{node, "snapshot thin logs --yes", "", "volumes db, logs, web"},
		{gateway, "group delete db --yes", "", "volumes db, logs"},
		{gateway, "group weight 5 db", "/groups/shop", "whole group shop"},
		{gateway, "group quota 1G", "/groups/shop/", ""},
		{gateway, "group lock 30", "/groups/shop/", ""},
		{gateway, "group restore db --from gw1/shop", `"db"`, ""},
	} {
		_, stderr, _ := weir(t.Context(), x.command+" --admin "+x.daemon.URL)
		expectText(t, stderr, x.error)

		changes := slices.DeleteFunc(x.daemon.takeRequests(), func(r string) bool { return !isChange(r) })
		if len(changes) > 1 || (len(changes) == 0) != (x.change == "") || !strings.Contains(strings.Join(changes, ""), x.change) {
			t.Errorf("weir %s: changes %q, want %q", x.command, changes, x.change)
		}
	}
}

// A command that is interrupted during a change says what becomes of it.
func TestEveryInterruptedChangeHasAdvice(t *testing.T) {
	t.Chdir(t.TempDir())
	daemon := newFakeDaemon(t, api.RoleAll, "here", "shop:db")

	interrupted := 0
	for _, c := range daemonCommands(newRoot(io.Discard, io.Discard)) {
		line := sampleLine(c)
		if c.Name() == "wait" { // it changes nothing
			continue
		}
		if c.Flags().Lookup("yes") != nil {
			line += " --yes"
		}

		ctx, cancel := context.WithCancel(t.Context())
		daemon.onChange = cancel
		_, stderr, code := weir(ctx, line+" --admin "+daemon.URL)
		cancel()
		if !slices.ContainsFunc(daemon.takeRequests(), isChange) {
			continue
		}

		interrupted++
		if code != exit.Interrupted || strings.HasSuffix(stderr, "weir: interrupted\n") {
			t.Errorf("weir %s: exit code %d: %s", line, code, stderr)
		}
	}

	if interrupted < 50 {
		t.Errorf("only %d commands were interrupted", interrupted)
	}
}
