package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/intercept/durable"
)

// Settings are the choices of the operator.
type Settings struct {
	Machine      string        `json:"machine"`
	Gateway      string        `json:"gateway"` // an https URL
	Token        string        `json:"token"`
	Fingerprint  string        `json:"fingerprint,omitempty"`
	Certificate  string        `json:"certificate,omitempty"` // PEM; with neither this nor Fingerprint, the system's authorities apply
	Every        time.Duration `json:"-"`                     // the gateway stores it; 0 leaves it unchanged
	MaxPause     time.Duration `json:"max_pause_ns"`          // 0 forbids a freeze
	CompareEvery time.Duration `json:"compare_every_ns"`
}

// DefaultCompareEvery is the default of Settings.CompareEvery.
const DefaultCompareEvery = 7 * 24 * time.Hour

func (s Settings) connect() (*client.Client, error) {
	return client.New(client.Options{
		Address:     s.Gateway,
		Token:       s.Token,
		Fingerprint: s.Fingerprint,
		Certificate: []byte(s.Certificate),
	})
}

const installationVersion = 1

// installation is the content of settingsFile.
type installation struct {
	Version int `json:"version"`
	Settings
	Identity string      `json:"identity"` // of the server; it differs in a copy
	Bus      api.DiskBus `json:"bus"`      // as the check chose it; it applies while the initramfs cannot be listed
	selection
}

// isCopiedTo reports whether h is another machine than the one on which the agent was installed.
// Without a system UUID, the identity is in a file that a copy has too, so the disks must decide.
func (in installation) isCopiedTo(h host.Host) bool {
	return in.Identity != h.Identity() || (h.SystemUUID() == "" && !in.hasOwnDisk(h))
}

var errNotInstalled = fmt.Errorf("%w: this server is not protected", api.ErrNotFound)

func load(h host.Host) (installation, error) {
	var in installation
	switch err := durable.ReadJSON(h.Path(settingsFile), 1<<20, &in); {
	case errors.Is(err, os.ErrNotExist):
		return in, errNotInstalled
	case err != nil:
		return in, fmt.Errorf("reading the agent's settings: %w", err)
	case in.Version != installationVersion:
		return in, fmt.Errorf("%s has version %d, but this program reads version %d", settingsFile, in.Version, installationVersion)
	}
	return in, nil
}

// save makes the file readable only by root, because it holds the token.
func (in installation) save(h host.Host) error {
	in.Version = installationVersion
	return durable.ReplaceWith(h.Path(settingsFile), 0o600, func(w io.Writer) error {
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		return e.Encode(in)
	})
}

// previous returns this server's installation. It is zero if there is none, or if the server is a
// copy of the protected one.
func previous(h host.Host) (installation, error) {
	in, err := load(h)
	if errors.Is(err, errNotInstalled) || (err == nil && in.isCopiedTo(h)) {
		return installation{}, nil
	}
	return in, err
}

// Current returns the settings with which this server is protected, or else the defaults.
func Current() (Settings, error) {
	in, err := previous(host.Host{})
	if in.Machine == "" {
		return Settings{CompareEvery: DefaultCompareEvery}, err
	}
	return in.Settings, err
}
