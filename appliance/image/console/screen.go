package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/weirstor/weir/appliance/image/firstboot"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// With these limits, the status fits on a screen of 80 by 25 characters.
const (
	columns    = 79
	cardRows   = 3
	reasonRows = 2
	errorRows  = 4
	noticeRows = 3
)

const (
	prompt      = "weir> "
	clearScreen = "\x1b[H\x1b[J"

	refreshInterval = 5 * time.Second
	repaintInterval = time.Minute // removes messages of the kernel from the screen
)

// wrap returns text as at most rows indented lines, without control characters.
func wrap(text string, rows int) string {
	words := strings.FieldsFunc(shell.OneLine(text), func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	rest := []rune(strings.Join(words, " "))
	var b strings.Builder
	for indent := "  "; len(rest) > 0; indent = "    " {
		width := columns - len(indent)
		rows--
		if len(rest) <= width {
			return b.String() + indent + string(rest) + "\n"
		}
		if rows == 0 {
			return b.String() + indent + string(rest[:width-3]) + "...\n"
		}

		end := width
		for end > 0 && rest[end] != ' ' {
			end--
		}

		end = cmp.Or(end, width)
		b.WriteString(indent + string(rest[:end]) + "\n")
		rest = []rune(strings.TrimSpace(string(rest[end:])))
	}

	return b.String()
}

// page returns the status and the menu.
func (c *Console) page(s firstboot.Status) string {
	var b strings.Builder
	line := func(rows int, text string) { b.WriteString(wrap(text, rows)) }
	b.WriteString("Weir appliance " + c.Versions.Running())

	versions, _ := c.Versions.Env()                                       // a rollback reports the error
	if c.Versions.OnTrial() && versions.Current != c.Versions.Running() { // a confirmed version is the current one
		b.WriteString(", on trial")
	}

	b.WriteString("\n")
	if versions.Previous != "" {
		line(1, "previous version: "+versions.Previous)
	}

	var addresses []string
	for _, card := range s.Cards {
		addresses = append(addresses, card.Current...)
	}

	if len(addresses) == 0 {
		line(cardRows, s.Hostname+" has no address; connect it to a network with DHCP, or type n")
	} else {
		line(cardRows, s.Hostname+", address "+strings.Join(addresses, " "))
	}

	switch {
	case s.Configured:
	case s.HasSettings:
		line(2, "the services are stopped for a new set-up; to cancel it, type r")
	case len(s.SetupLinks) == 0:
		line(1, "not set up yet")
	default:
		line(1, "not set up yet; open this link in a browser")
	}

	for _, link := range s.SetupLinks[:min(len(s.SetupLinks), cardRows)] {
		line(2, "set up at "+link)
	}

	if len(s.SetupLinks) > 0 {
		line(1, "the browser will warn about the certificate; accept it if it is this one")
	}

	for _, service := range s.Services {
		line(1, strings.TrimSuffix(fmt.Sprintf("%s: %s, %s", service.Name, service.State, service.URL), ", "))
		line(reasonRows, service.Reason)
	}

	if s.Fingerprint != "" {
		line(2, "certificate SHA-256 "+s.Fingerprint)
	}
	if slices.ContainsFunc(s.Services, func(service firstboot.ServiceStatus) bool { return service.NoUsers }) {
		line(1, "there is no user yet; type w to set the password of admin")
	}
	if s.LastError != "" {
		line(errorRows, "last error: "+s.LastError)
	}
	return b.String() + menu(s.Configured, versions.Previous != "")
}

func menu(configured, canRollBack bool) string {
	const entriesPerRow = 4
	var b strings.Builder
	for i, a := range actions {
		if a.key == "b" && !canRollBack {
			continue
		}
		if a.key == "s" && !configured {
			a.text = "set up a trial"
		}
		if i%entriesPerRow == 0 {
			b.WriteString("\n")
		}
		b.WriteString("  [" + a.key + "] " + a.text)
	}

	return b.String() + "\n"
}

// show prints the page and the prompt. A screen also repeats the result of the last command, which
// clearing it removes.
func (c *Console) show(s firstboot.Status) {
	if c.IsScreen {
		fmt.Fprint(c.Out, clearScreen+c.page(s)+wrap(c.lastMessage, noticeRows)+prompt)
	} else {
		fmt.Fprint(c.Out, "\n"+c.page(s)+prompt)
	}
}

// essence returns the text whose change is shown at once. A serial port ignores the reasons, whose
// figures change all the time.
func (c *Console) essence(s firstboot.Status) string {
	if !c.IsScreen {
		s.Services = slices.Clone(s.Services)
		for i := range s.Services {
			s.Services[i].Reason = ""
		}
	}
	return c.page(s)
}

// awaitCommand keeps the status up to date until the user has typed a line.
func (c *Console) awaitCommand(ctx context.Context) (string, error) {
	status := c.Machine.Status(ctx)
	c.show(status)
	ctx, cancel := context.WithCancel(ctx)
	var refreshing sync.WaitGroup
	defer refreshing.Wait()
	defer cancel()
	refreshing.Go(func() { c.refresh(ctx, c.essence(status)) })
	return c.readLine()
}

func (c *Console) refresh(ctx context.Context, shown string) {
	painted := time.Now()
	for backoff.Sleep(ctx, refreshInterval) == nil {
		status := c.Machine.Status(ctx)
		essence := c.essence(status)
		repaint := c.IsScreen && time.Since(painted) >= repaintInterval
		if ctx.Err() == nil && (essence != shown || repaint) {
			c.show(status)
			shown = essence
			painted = time.Now()
		}
	}
}
