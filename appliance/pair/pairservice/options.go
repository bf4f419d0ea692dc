package pairservice

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/pair"
	"github.com/weirstor/weir/appliance/pair/link"
	"github.com/weirstor/weir/appliance/space"
	"github.com/weirstor/weir/intercept/mirror"
)

// addressHookName is the hook that moves the service address in a routed network.
const addressHookName = "service-address"

// GroupsDir is the directory of the groups, relative to the data directory.
const GroupsDir = "groups"

// Dir returns the directory of a gateway's own state in a pair.
func Dir(data string) string { return filepath.Join(data, daemon.PairDir) }

// Options returns the options of the supervisor of a gateway with this configuration.
func Options(cfg config.Config, version string, log *slog.Logger, event func(level, kind, text string)) pair.Options {
	name, _ := os.Hostname() // the status also shows the link address
	return pair.Options{
		Data:           cfg.Data,
		Dir:            Dir(cfg.Data),
		IsLocal:        daemon.IsLocal,
		Providers:      cfg.Providers,
		Groups:         GroupsDir,
		CheckStart:     func() error { return checkStart(cfg) },
		MeasureSpace:   spaceMeter(cfg.Data),
		SharedSettings: func() (link.Settings, error) { return sharedSettings(cfg) },
		Guard:          func(name string) mirror.Guard { return guardOf(cfg.Data, name) },
		Certs:          func() string { return daemon.GatewayCertsDir(cfg) },
		Name:           name,
		Version:        version,
		Settings:       func() map[string]string { return settingDigests(cfg) },
		Timeout:        time.Duration(cfg.Pair.Timeout),
		ResyncRate:     int64(cfg.Pair.ResyncRate),
		VerifyEvery:    time.Duration(cfg.ScrubEvery),
		AddressHook:    func(service netip.Prefix) func(context.Context, bool) error { return addressHook(cfg.Data, service) },
		Log:            log,
		Event:          event,
	}
}

// spaceMeter returns a function for pair.Options.MeasureSpace.
func spaceMeter(data string) func() *api.Space {
	var watch space.Watch
	places := []space.Place{
		{Path: data, Use: api.SpaceData},
		{Path: filepath.Join(data, GroupsDir), Use: api.SpaceData}, // listed only if it is another file system
	}

	return func() *api.Space {
		watch.Measure(time.Now(), places)
		all := watch.Latest()
		if len(all) == 0 {
			return nil
		}
		return &all[len(all)-1]
	}
}

// addressHook returns a function that runs the hook, or nil if the hook does not exist.
func addressHook(data string, service netip.Prefix) func(ctx context.Context, held bool) error {
	path := filepath.Join(data, "hooks", addressHookName)
	if there, _ := daemon.Exists(path); !there {
		return nil
	}

	return func(ctx context.Context, held bool) error {
		action := "release"
		if held {
			action = "acquire"
		}
		c := daemon.HookCommand(ctx, path)
		c.Env = append(os.Environ(), "WEIR_HOOK="+addressHookName, "WEIR_ADDRESS="+service.Addr().String(), "WEIR_ACTION="+action)
		daemon.KillWithChildren(c)
		if out, err := c.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %.1000s", path, err, bytes.TrimSpace(out))
		}
		return nil
	}
}
