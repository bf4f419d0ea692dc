package admin

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Volumes creates and changes volumes. Each change is on stable storage when its method returns.
type Volumes interface {
	// CreateVolume returns api.ErrConflict if the name is taken. It ignores NewGroup and Standby.
	CreateVolume(ctx context.Context, v api.VolumeCreate) (api.Volume, error)
	// ResizeVolume grows a volume; a smaller size is api.ErrInvalid.
	ResizeVolume(ctx context.Context, name string, size int64) (api.Volume, error)
	// DeleteVolume removes a volume and its content from the gateway. Recovery points that contain
	// it remain. If clients are attached, it returns api.ErrConflict, or disconnects them if drop
	// is set.
	DeleteVolume(ctx context.Context, name string, drop bool) error
	// VolumeTraffic returns the sums of the last day.
	VolumeTraffic(ctx context.Context, name string) (api.VolumeTraffic, error)
	// GatewayTraffic returns the last day of all volumes, including deleted ones.
	GatewayTraffic(ctx context.Context) (api.GatewayTraffic, error)
}

// Importer creates volumes from external content.
type Importer interface {
	// ImportVolume copies the content and creates the volume only when the copy is complete. If the
	// copy fails or ctx ends, nothing remains. It returns api.ErrConflict if the name is taken or
	// the source is in use. It ignores NewGroup.
	ImportVolume(ctx context.Context, name string, in api.VolumeImport, report func(api.Progress)) (api.Volume, error)
	// SourceDisks lists the whole disks of the gateway's computer.
	SourceDisks(ctx context.Context) ([]api.GatewayDisk, error)
}

// Access manages the access rules of volumes and the sessions of hosts.
type Access interface {
	// Access returns the rules of a volume, without secrets.
	Access(ctx context.Context, volume string) (api.Access, error)
	// SetAccess replaces the rules. When it returns, they are on stable storage and the clients
	// that they exclude are disconnected.
	SetAccess(ctx context.Context, volume string, a api.Access) (api.Access, error)
	// AttachSteps returns the instructions for hosts. reachedAt is the name or address at which the
	// caller reaches the daemon, or "".
	AttachSteps(ctx context.Context, in api.AttachRequest, reachedAt string) (api.AttachSteps, error)
	// DropSession ends a session and returns when it is gone.
	DropSession(ctx context.Context, id string) error
	// ForgetHosts durably removes disconnected hosts from the record that keeps a volume from being
	// reverted or replaced.
	ForgetHosts(ctx context.Context, in api.ForgetHostsRequest) (api.ForgottenHosts, error)
	// Sessions lists the connections of hosts. Like the methods of Overview, it does not block.
	Sessions() []api.Session
}

// WritePolicy controls when the writes of hosts are acknowledged.
type WritePolicy interface {
	Writes(ctx context.Context, volume string) (api.Writes, error)
	// SetWrites returns when the setting is stored. After a change to api.WritesStable, all writes
	// that were acknowledged earlier are on stable storage too.
	SetWrites(ctx context.Context, volume string, w api.Writes) (api.Writes, error)
}

func volumeRoutes(b Backend) []*route {
	return []*route{
		jsonRoute(calls.ListVolumes, func(_ context.Context, _ calls.None) (api.VolumeList, error) {
			return api.VolumeList{Items: b.Overview.Status().Volumes}, nil
		}),
		jsonRoute(calls.CreateVolume, func(ctx context.Context, in calls.With[api.VolumeCreate]) (api.Volume, error) {
			return createVolume(ctx, b, in.Body)
		}),
		progressRoute(calls.ImportVolume, func(ctx context.Context, in calls.ImportVolumeIn, report func(api.Progress)) (api.Volume, error) {
			return importVolume(ctx, b, in.Volume, in.VolumeImport, report)
		}),
		jsonRoute(calls.ListSourceDisks, func(ctx context.Context, _ calls.None) (api.GatewayDiskList, error) {
			disks, err := b.Importer.SourceDisks(ctx)
			return api.GatewayDiskList{Items: disks}, err
		}),
		jsonRoute(calls.GetGatewayTraffic, func(ctx context.Context, _ calls.None) (api.GatewayTraffic, error) {
			return b.Volumes.GatewayTraffic(ctx)
		}),
		jsonRoute(calls.GetVolume, func(ctx context.Context, in calls.OfVolume) (api.Volume, error) {
			return findVolume(ctx, b, in.Volume)
		}),
		jsonRoute(calls.ResizeVolume, func(ctx context.Context, in calls.ToVolume[api.VolumeResize]) (api.Volume, error) {
			return b.Volumes.ResizeVolume(ctx, in.Volume, in.Body.Size)
		}),
		emptyRoute(calls.DeleteVolume, func(ctx context.Context, in calls.DeleteVolumeIn) error {
			return b.Volumes.DeleteVolume(ctx, in.Volume, in.Drop)
		}),
		jsonRoute(calls.GetAttachSteps, func(ctx context.Context, in api.AttachRequest) (api.AttachSteps, error) {
			return b.Access.AttachSteps(ctx, in, localAddress(ctx))
		}),
		jsonRoute(calls.GetVolumeTraffic, func(ctx context.Context, in calls.OfVolume) (api.VolumeTraffic, error) {
			return b.Volumes.VolumeTraffic(ctx, in.Volume)
		}),
		jsonRoute(calls.GetAccess, func(ctx context.Context, in calls.OfVolume) (api.Access, error) {
			return b.Access.Access(ctx, in.Volume)
		}),
		jsonRoute(calls.SetAccess, func(ctx context.Context, in calls.ToVolume[api.Access]) (api.Access, error) {
			return b.Access.SetAccess(ctx, in.Volume, in.Body)
		}),
		emptyRoute(calls.DropSession, func(ctx context.Context, in calls.OfSession) error {
			return b.Access.DropSession(ctx, in.Session)
		}),
		jsonRoute(calls.ForgetHosts, func(ctx context.Context, in api.ForgetHostsRequest) (api.ForgottenHosts, error) {
			return b.Access.ForgetHosts(ctx, in)
		}),
		jsonRoute(calls.GetWrites, func(ctx context.Context, in calls.OfVolume) (api.Writes, error) {
			return b.Answers.Writes(ctx, in.Volume)
		}),
		jsonRoute(calls.SetWrites, func(ctx context.Context, in calls.ToVolume[api.Writes]) (api.Writes, error) {
			return b.Answers.SetWrites(ctx, in.Volume, in.Body)
		}),
	}
}

// localAddress returns the IP address at which the request of ctx has arrived, or "".
func localAddress(ctx context.Context) string {
	if at, ok := ctx.Value(http.LocalAddrContextKey).(*net.TCPAddr); ok {
		return at.IP.String()
	}
	return ""
}

func findVolume(ctx context.Context, b Backend, name string) (api.Volume, error) {
	named := func(v api.Volume) bool { return v.Name == name || v.ID == name }
	st := b.Overview.Status()
	if st.Role == api.RoleProvider && !slices.ContainsFunc(st.Volumes, named) { // the volume may be newer than the node's last status
		if _, err := b.Cluster.Cluster(ctx); err != nil {
			return api.Volume{}, err
		}
		st = b.Overview.Status()
	}

	if i := slices.IndexFunc(st.Volumes, named); i >= 0 {
		if slices.ContainsFunc(st.Volumes, func(v api.Volume) bool { return named(v) && v.ID != st.Volumes[i].ID }) {
			return api.Volume{}, api.Advise(fmt.Errorf("%w: several groups have a volume %q", api.ErrConflict, name), "give its UUID; commands also take GATEWAY/%s", name)
		}
		return st.Volumes[i], nil
	}

	return api.Volume{}, fmt.Errorf("%w: volume %q", api.ErrNotFound, name)
}
