package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/runfile"
)

var errNoAppliance = api.Unsupported(errors.New("this daemon does not run on the appliance image"))

// systemService serves the calls below /system, and implements web.System. The daemon has no
// privileges, so it passes the calls that need them to the appliance's maintenance service.
type systemService struct {
	socket   string // "" on other computers
	status   *statusCache
	endpoint Endpoint
}

func (s systemService) routes() []*route {
	return []*route{
		jsonRoute(calls.GetSystem, func(ctx context.Context, _ calls.None) (api.System, error) { return s.State(ctx) }),
		forwardedRoute(s, calls.GrowDataDisk),
		forwardedRoute(s, calls.GetSystemNetwork),
		forwardedRoute(s, calls.SetSystemNetwork),
		forwardedRoute(s, calls.GetTimeServers),
		forwardedRoute(s, calls.SetTimeServers),
		forwardedRoute(s, calls.SetSystemClock),
		forwardedRoute(s, calls.GetServiceSettings),
		forwardedRoute(s, calls.SetServiceSettings),
		forwardedRoute(s, calls.RollBackSystem),
		forwardedRoute(s, calls.RestartSystem),
		jsonRoute(calls.InstallUpdate, s.installUpdate),
		jsonRoute(calls.RecoverSystem, s.recoverNode),
		bytesRoute(calls.GetSystemProgram, s.sendProgram),
		bytesRoute(calls.GetSystemLog, func(ctx context.Context, in calls.GetSystemLogIn, w http.ResponseWriter) error {
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			return s.Log(ctx, w, in.Lines)
		}),
		bytesRoute(calls.TakeServiceBackup, func(ctx context.Context, in calls.OfService, w http.ResponseWriter) error {
			offerArchive(w, "application/octet-stream", "backup", "tar")
			return s.copyArchive(ctx, w, in.Service, calls.TakeBackup)
		}),
		bytesRoute(calls.GetServiceBundle, func(ctx context.Context, in calls.OfService, w http.ResponseWriter) error {
			offerArchive(w, "application/gzip", "support", "tar.gz")
			return s.copyArchive(ctx, w, in.Service, calls.GetSupportBundle)
		}),
	}
}

func forwardedRoute[In, Out any](s systemService, call calls.Call[In, Out]) *route {
	return jsonRoute(call, func(ctx context.Context, in In) (Out, error) { return forward(ctx, s, call, in) })
}

// forward makes a call at the maintenance service.
func forward[In, Out any](ctx context.Context, s systemService, call calls.Call[In, Out], in In) (out Out, err error) {
	if s.socket == "" {
		return out, errNoAppliance
	}
	out, err = client.Do(ctx, client.OnSocket(s.socket), call, in)
	if errors.Is(err, api.ErrUnavailable) {
		err = api.Advise(err, "if the maintenance service stays unreachable, restart the appliance from its screen")
	}
	return out, err
}

// State implements web.System.
func (s systemService) State(ctx context.Context) (api.System, error) {
	state, err := forward(ctx, s, calls.GetSystem, calls.None{})
	for i, service := range state.Services {
		if d, err := runfile.InDir(service.Data); err == nil {
			state.Services[i].Page = d.Addresses.Page
		}
	}
	return state, err
}

// Network implements web.System.
func (s systemService) Network(ctx context.Context) (api.SystemNetwork, error) {
	return forward(ctx, s, calls.GetSystemNetwork, calls.None{})
}

// Settings implements web.System.
func (s systemService) Settings(ctx context.Context, service string) (api.ServiceSettings, error) {
	return forward(ctx, s, calls.GetServiceSettings, calls.OfService{Service: service})
}

// Log implements web.System.
func (s systemService) Log(ctx context.Context, w io.Writer, lines int) error {
	if s.socket == "" {
		return errNoAppliance
	}
	return copyResponse(ctx, w, client.OnSocket(s.socket), calls.GetSystemLog, calls.GetSystemLogIn{Lines: lines})
}

// Fingerprint implements web.System.
func (s systemService) Fingerprint() (string, error) { return s.endpoint.keyFingerprint() }

func (s systemService) installUpdate(ctx context.Context, in calls.InstallUpdateIn) (api.SystemVersions, error) {
	versions, err := forward(ctx, s, calls.InstallUpdate, in)
	if body, ok := in.Body.(*streamedBody); ok && err != nil {
		err = cmp.Or(body.Close(), err) // a broken upload would look like an unreachable service
	}
	return versions, err
}

func (s systemService) recoverNode(ctx context.Context, in calls.With[api.SystemRecover]) (api.SystemChange, error) {
	if s.socket != "" && !s.status.get().LacksMajority() {
		return api.SystemChange{}, fmt.Errorf("%w: only a node whose cluster has lost its majority can be recovered", api.ErrConflict)
	}
	return forward(ctx, s, calls.RecoverSystem, in)
}

func (s systemService) sendProgram(_ context.Context, _ calls.None, w http.ResponseWriter) error {
	if s.socket == "" {
		return errNoAppliance
	}

	program, err := os.Open("/proc/self/exe")
	if err != nil {
		return err
	}
	defer program.Close()

	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", `attachment; filename="weir"`)
	_, err = io.Copy(w, program)
	return err
}

// copyArchive fetches an archive from a service. All services run as one user, so each can read the
// local token of the others.
func (s systemService) copyArchive(ctx context.Context, w io.Writer, service string, call calls.Call[calls.None, calls.Bytes]) error {
	state, err := s.State(ctx)
	if err != nil {
		return err
	}

	i := slices.IndexFunc(state.Services, func(x api.SystemService) bool { return x.Name == service })
	if i < 0 {
		return fmt.Errorf("%w: service %q", api.ErrNotFound, service)
	}

	daemon, err := client.New(client.Options{Data: state.Services[i].Data})
	if err != nil {
		return api.Advise(err, "the log on the page System shows why the service does not run")
	}
	defer daemon.Close()
	return copyResponse(ctx, w, daemon, call, calls.None{})
}

// copyResponse reads a whole response before it writes any of it, so that a truncated one cannot
// pass for complete.
func copyResponse[In any](ctx context.Context, w io.Writer, from *client.Client, call calls.Call[In, calls.Bytes], in In) error {
	response, _, err := client.Open(ctx, from, call, in)
	if err != nil {
		return err
	}
	defer response.Close()
	content, err := io.ReadAll(response)
	if err != nil {
		return err
	}
	_, err = w.Write(content)
	return err
}
