package lookup

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

var uuidForm = regexp.MustCompile(`^[[:xdigit:]-]{32,36}$`)

// DiskID returns the ID of the standby disk that name denotes. name is an ID, or a path or URI as
// weir disk list shows it.
func DiskID(ctx context.Context, d *client.Client, name string) (string, error) {
	if uuidForm.MatchString(name) {
		return name, nil
	}

	disks, err := d.Disks(ctx)
	if err != nil {
		return "", err
	}

	var id string
	var choices []string
	for _, x := range disks {
		if x.Place == name {
			id, choices = x.ID, append(choices, x.ID+" on node "+x.Node)
		}
	}

	switch len(choices) {
	case 0:
		return "", api.WithAdvice(fmt.Errorf("%w: no standby disk has the ID or path %q", api.ErrNotFound, name),
			api.Step("to see the disks, run", "weir disk list"))
	case 1:
		return id, nil
	}

	return "", api.Advise(fmt.Errorf("%w: several standby disks have the path %s", exit.ErrUsage, name), "give one of their IDs: %s", strings.Join(choices, ", "))
}
