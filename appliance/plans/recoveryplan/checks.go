package recoveryplan

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"github.com/weirstor/weir/admin/api"
)

// parseCheck reads a check such as "port 10.0.0.5:443".
func parseCheck(text string, hooks []string) (api.PlanCheck, error) {
	if text = strings.TrimSpace(text); len(text) > checkBytesMax {
		return api.PlanCheck{}, fmt.Errorf("the check has %d bytes, and the limit is %d; put a longer command into a script", len(text), checkBytesMax)
	}

	end := strings.IndexFunc(text+" ", unicode.IsSpace)
	c := api.PlanCheck{Kind: strings.ToLower(text[:end]), Argument: strings.TrimSpace(text[end:])}
	switch c.Kind {
	case api.CheckAgent:
		if c.Argument != "" {
			return c, fmt.Errorf("check %q: agent takes no argument; write several checks as a list, such as [agent, \"run true\"]", text)
		}
	case api.CheckPort:
		if words := strings.Fields(c.Argument); len(words) == 2 && strings.EqualFold(words[1], "static") {
			c.Argument, c.Static = words[0], true
		}
		if a, err := netip.ParseAddrPort(c.Argument); err != nil || !a.Addr().Is4() || !a.Addr().IsGlobalUnicast() || a.Port() == 0 {
			return c, fmt.Errorf("check %q: want the machine's IPv4 address and a TCP port, such as port 10.0.0.5:443; the word static may follow", text)
		}
	case api.CheckRun:
		if c.Argument == "" {
			return c, errors.New("check run needs a command, such as run pg_isready")
		}
	case api.CheckHook:
		if !slices.Contains(hooks, c.Argument) {
			return c, fmt.Errorf("check %q: the setting check_hooks of this node lists %s", text, choice(hooks))
		}
	default:
		return c, fmt.Errorf("check %q: want agent, port ADDRESS:PORT, run COMMAND or hook NAME", text)
	}

	return c, nil
}
