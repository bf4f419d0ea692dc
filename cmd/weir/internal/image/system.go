package image

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/appliance/image/maintenance"
)

func systemCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "system",
		Short:   "Run the privileged operations of the System page",
		Args:    cobra.NoArgs,
		Long:    "Answers the daemons on the socket that systemd passes to it.",
		Example: "  weir appliance system",
		Hidden:  true, // the appliance's services run it
		RunE:    serveSystem,
	}
}

func serveSystem(c *cobra.Command, _ []string) error {
	if os.Getenv("LISTEN_FDS") != "1" {
		return errors.New("only the unit weir-system.socket of an appliance can start this command")
	}

	socket := os.NewFile(3, "weir-system.socket") // sd_listen_fds(3)
	l, err := net.FileListener(socket)
	if err := errors.Join(err, socket.Close()); err != nil {
		return err
	}

	boot, err := bootPartition()
	if err != nil {
		return err
	}

	s := &maintenance.Service{Machine: thisMachine(c), Boot: boot, Log: systemLog}
	return s.Serve(c.Context(), l)
}

func systemLog(ctx context.Context, lines int) ([]byte, error) {
	text, err := exec.CommandContext(ctx, "journalctl", "--quiet", "--no-pager", "--no-hostname", "--reverse", "--output=short-iso",
		"--lines="+strconv.Itoa(lines)).Output()
	if err != nil {
		return nil, fmt.Errorf("reading the journal: %w", err)
	}
	return text, nil
}
