package web

import (
	"context"
	"errors"
	"io"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// System provides the data of the System page. Its methods return api.ErrUnsupported unless the
// daemon runs on an appliance.
type System interface {
	State(ctx context.Context) (api.System, error)
	Network(ctx context.Context) (api.SystemNetwork, error)
	Settings(ctx context.Context, service string) (api.ServiceSettings, error)
	// Log writes the latest entries, the newest first.
	Log(ctx context.Context, w io.Writer, lines int) error
	// Fingerprint identifies the key of the admin port. It is empty without TLS.
	Fingerprint() (string, error)
}

const (
	systemLogLines = 200
	systemEvery    = 3 * time.Second // reading the state starts a process for each service
)

// systemForms is the content of the System page that is not replaced while somebody may be typing.
type systemForms struct {
	api.SystemNetwork
	TimeServers []string
	Services    []serviceForm
	Log         string
	Connect     string // the command that connects another computer to this daemon
}

type serviceForm struct {
	api.SystemService
	api.ServiceSettings
}

func (s *Site) systemPage() *page {
	return &page{
		path:  "/system",
		file:  "system.html",
		nav:   "system",
		role:  RoleAdmin,
		open:  openSystem,
		parts: systemParts,
	}
}

func (v *visit) systemState(ctx context.Context) (api.System, error) {
	return cachedCall(v, "system", systemEvery, func() (api.System, error) { return v.site.System.State(ctx) })
}

// openSystem uses the context of the request, because nothing on this page depends on the cluster.
// The limit that applies to other pages during an outage would only keep the owner from repairing
// the network.
func openSystem(_ context.Context, v *visit) error {
	v.title = "System"
	if !v.status.Appliance {
		return api.Unsupported(errors.New("only the appliance image has the page System"))
	}
	if v.streams() {
		return nil
	}

	ctx, system := v.http.Context(), v.site.System
	state, err := v.systemState(ctx)
	if err != nil {
		return err
	}

	network, err := system.Network(ctx)
	if err != nil {
		return err
	}

	forms := systemForms{SystemNetwork: network, TimeServers: state.Clock.TimeServers}
	for _, service := range state.Services {
		settings, err := system.Settings(ctx, service.Name)
		if err != nil {
			return err
		}
		service.Page = v.onThisHost(service.Page)
		forms.Services = append(forms.Services, serviceForm{service, settings})
	}

	var log strings.Builder
	if err := system.Log(ctx, &log, systemLogLines); err != nil {
		log.WriteString("The log cannot be read: " + err.Error())
	}

	forms.Log = log.String()
	forms.Connect, err = v.connectCommand()
	v.model = forms
	return err
}

// onThisHost returns the URL of another service's console with the host by which the browser has
// reached this one. It returns "" if that console does not listen on the network.
func (v *visit) onThisHost(page string) string {
	u, err := url.Parse(page)
	if err != nil || page == "" || isLoopback(u.Hostname()) {
		return ""
	}
	own := url.URL{Host: v.http.Host}
	u.Host = net.JoinHostPort(own.Hostname(), u.Port())
	return u.String()
}

func (v *visit) connectCommand() (string, error) {
	own := url.URL{Scheme: "http", Host: v.http.Host}
	if v.http.TLS != nil {
		own.Scheme = "https"
	}
	name := v.status.Node
	words := []string{"weir", "context", "add", name, "--use", "--admin", own.String(), "--token-file", name + ".token"}
	fingerprint, err := v.site.System.Fingerprint()
	if fingerprint != "" {
		words = append(words, "--fingerprint", fingerprint)
	}
	return shell.Join(words...), err
}

// capacity is the data disk, with the forecast of its use.
type capacity struct {
	api.SystemDisk
	UsedBytes   uint64
	FullSeconds float64
}

func systemParts(_ context.Context, v *visit) ([]part, error) {
	state, err := v.systemState(v.http.Context())
	if err != nil {
		return []part{{"health", "problem", api.ProblemOf(err)}, {"sizes", "nothing", nil}, {"versions", "nothing", nil},
			{"clock", "nothing", nil}, {"recover", "nothing", nil}}, nil
	}

	if state.Change != nil && state.Change.State == api.ChangeFailed { // the last error would repeat it
		state.LastError = ""
	}

	disk := capacity{SystemDisk: state.DataDisk, UsedBytes: state.DataDisk.SizeBytes - state.DataDisk.FreeBytes}
	if len(v.status.Space) > 0 { // the daemon can write to no other file system
		disk.FullSeconds = v.status.Space[0].FullSeconds
	}

	return []part{{"health", "systemhealth", state}, {"sizes", "capacity", disk}, {"versions", "versions", state.Versions},
		{"clock", "systemclock", state.Clock}, {"recover", "recovernode", v.status.LacksMajority()}}, nil
}
