package setup

import (
	"github.com/weirstor/weir/appliance/setup"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/target/shell"
)

// showConsoles prints how to reach each console and sign in. command is the one that has set them
// up.
func showConsoles(p *output.Printer, command string, consoles []setup.Console) {
	for i, c := range consoles {
		purpose := "for this host's volumes and VMs"
		if c.Service == service.Provider {
			purpose = "for all protected machines"
		} else if i > 0 {
			purpose = "for volumes and VMs while they are failed over"
		}

		p.Line("")
		p.Line("The console %s is at %s", purpose, c.URL)
		if c.Fingerprint != "" {
			p.Line("If the browser warns about its certificate, compare the SHA-256 fingerprint: %s", c.Fingerprint)
		}

		if c.Local && i == 0 {
			p.Line("Only this computer can reach it. To open it to the network, with TLS:")
			p.Line("  %s --console", command)
		}

		if !c.HasUsers {
			p.Line("To create its first user:")
			p.Line("  weir user add admin --role admin --service %s", shell.Word(string(c.Service)))
		}
	}

	p.Line("")
}
