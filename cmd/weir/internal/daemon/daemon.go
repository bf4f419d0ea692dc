package daemon

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/lab/demo"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// daemonFlags are the flags of one daemon. Values given on the command line win over the file's.
type daemonFlags struct {
	file    string
	verbose bool
	token   string // join token for the first start
	volumes []string
	disks   []string
	flags   config.Config // as given by flags
}

func (f *daemonFlags) common(c *cobra.Command) {
	p := c.Flags()
	p.StringVar(&f.file, "config", "", "YAML `FILE` with the same settings; flags win over it")
	p.StringVar(&f.flags.Data, "data", "", "`DIR` for everything that is kept; made when it is not there (WEIR_DATA)")
	p.StringVar(&f.flags.Admin, "admin", f.flags.Admin, "`HOST:PORT` of REST API, metrics and page; port 0 takes a free one, off none")
	p.StringVar(&f.flags.AdminTLS, "admin-tls", f.flags.AdminTLS, "TLS at the admin port: auto (outside loopback), on, off")
	p.StringVar(&f.flags.AdminTLSCert, "admin-tls-cert", "", "PEM `FILE` with the certificate of the admin port (default: one that Weir makes); read again when it changes")
	p.StringVar(&f.flags.AdminTLSKey, "admin-tls-key", "", "PEM `FILE` with its key")
	p.StringSliceVar(&f.flags.Proxies, "proxies", nil, "`ADDRESS,...` or networks of reverse proxies before the admin port, whose X-Forwarded-For is believed")
	p.StringVar(&f.flags.Certs, "certs", "", "`DIR` with ca.crt, node.crt, node.key (default DATA/certs)")
	p.Var(&f.flags.Memory, "memory", "what the daemon takes at most; 0: a quarter of the machine's or container's")
	p.BoolVarP(&f.verbose, "verbose", "v", false, "log more")
}

func (f *daemonFlags) gateway(c *cobra.Command) {
	p := c.Flags()
	p.StringVar(&f.flags.Name, "name", "", "name of the gateway (default: that in its certificate)")
	p.StringArrayVar(&f.volumes, "volume", nil, "volume `[GROUP/]NAME:SIZE` to open, made with its group when it is not there; may be repeated")
	p.StringArrayVar(&f.disks, "disk", nil, "disk `VOLUME:KIND:PLACE` that follows a volume; kinds raw, block, nbd; may be repeated")
	p.Var(&f.flags.Epoch, "epoch", "seal an epoch after this time")
	p.Var(&f.flags.EpochBytes, "epoch-bytes", "seal an epoch after so many bytes")
	p.Var(&f.flags.LogBudget, "log-budget", "size of the write logs of all groups together")
	p.Var(&f.flags.Replication, "replication", "on or off")
	p.Var(&f.flags.Writes, "writes", "when writes are answered: stable (on stable storage) or cached (fast); weir volume writes overrides it")
	p.StringVar(&f.flags.Limit, "limit", "", "limit of the link by `SCHEDULE`, such as \"08:00-18:00 mon-fri 20Mbit; else unlimited\"; weir group limit overrides it")
	p.StringVar(&f.flags.LimitZone, "limit-zone", "", "time `ZONE` of the schedule, such as Europe/Vienna (default: the machine's)")
	f.packaging(c)
	f.frontends(c)
}

func (f *daemonFlags) placesFlag(c *cobra.Command) {
	c.Flags().StringArrayVar(&f.flags.DiskPlaces, "disk-places", nil, "`PLACE` that may take disks: a folder, a device or an NBD URI; may be repeated; off is none (default: any)")
}

// config merges the defaults, the configuration file and the flags, in rising order of precedence.
func (f *daemonFlags) config(c *cobra.Command) (config.Config, error) {
	cfg := config.Default()
	if f.file != "" {
		if err := cfg.ReadFile(f.file); err != nil {
			return cfg, fmt.Errorf("%w: %w", exit.ErrUsage, err)
		}
	}
	given := func(name string) bool { return c.Flags().Changed(name) }
	for name, set := range map[string]func(){
		"data":      func() { cfg.Data = f.flags.Data },
		"admin":     func() { cfg.Admin = f.flags.Admin },
		"admin-tls": func() { cfg.AdminTLS = f.flags.AdminTLS },

		"admin-tls-cert": func() { cfg.AdminTLSCert = f.flags.AdminTLSCert },
		"admin-tls-key":  func() { cfg.AdminTLSKey = f.flags.AdminTLSKey },

		"memory":      func() { cfg.Memory = f.flags.Memory },
		"certs":       func() { cfg.Certs = f.flags.Certs },
		"name":        func() { cfg.Name = f.flags.Name },
		"epoch":       func() { cfg.Epoch = f.flags.Epoch },
		"epoch-bytes": func() { cfg.EpochBytes = f.flags.EpochBytes },
		"log-budget":  func() { cfg.LogBudget = f.flags.LogBudget },
		"replication": func() { cfg.Replication = f.flags.Replication },
		"writes":      func() { cfg.Writes = f.flags.Writes },
		"limit":       func() { cfg.Limit = f.flags.Limit },
		"limit-zone":  func() { cfg.LimitZone = f.flags.LimitZone },
		"providers":   func() { cfg.Providers = f.flags.Providers },
		"takeover":    func() { cfg.Takeover = f.flags.Takeover },
		"listen":      func() { cfg.Listen = f.flags.Listen },
		"advertise":   func() { cfg.Advertise = f.flags.Advertise },
		"bootstrap":   func() { cfg.Bootstrap = f.flags.Bootstrap },
		"join":        func() { cfg.Join = f.flags.Join },
		"replicas":    func() { cfg.Replicas = f.flags.Replicas },
		"keep-last":   func() { cfg.KeepLast = f.flags.KeepLast },
		"scrub-every": func() { cfg.ScrubEvery = f.flags.ScrubEvery },
		"lending":     func() { cfg.Lending = f.flags.Lending },
		"proxies":     func() { cfg.Proxies = f.flags.Proxies },
		"disk-places": func() { cfg.DiskPlaces = f.flags.DiskPlaces },
		"serve-nbd":   func() { cfg.ServeNBD = f.flags.ServeNBD },
		"serve-iscsi": func() { cfg.ServeISCSI = f.flags.ServeISCSI },
	} {
		if given(name) {
			set()
		}
	}
	c.Flags().Visit(func(flag *pflag.Flag) { cfg.SetByFlag(configKey(flag.Name)) })
	f.frontendSettings(&cfg, given)
	f.packagingSettings(&cfg, given)
	f.bucketSettings(&cfg, given)
	if cfg.Data == "" {
		cfg.Data = os.Getenv("WEIR_DATA")
	}
	return cfg, f.addVolumesAndDisks(&cfg)
}

// configKey returns the key in the configuration file that corresponds to a flag.
func configKey(flag string) string {
	if flag == "s3" {
		return "s3.url"
	}
	return strings.NewReplacer("s3-", "s3.", "-", "_").Replace(flag)
}

// addVolumesAndDisks adds the volumes and disks of the flags to those of the file.
func (f *daemonFlags) addVolumesAndDisks(cfg *config.Config) error {
	for _, s := range f.volumes {
		v, err := config.ParseVolume(s)
		if err != nil {
			return fmt.Errorf("%w: %w", exit.ErrUsage, err)
		}
		cfg.Volumes = append(cfg.Volumes, v)
	}
	for _, s := range f.disks {
		d, err := config.ParseDisk(s)
		if err != nil {
			return fmt.Errorf("%w: %w", exit.ErrUsage, err)
		}
		cfg.Disks = append(cfg.Disks, d)
	}
	return nil
}

// run runs a daemon and prints its addresses. It shuts down cleanly when the context ends or a component fails.
func (f *daemonFlags) run(c *cobra.Command, role api.Role) error {
	cfg, err := f.config(c)
	if err != nil {
		return err
	}
	if err := f.joinFirst(c, cfg); err != nil {
		return err
	}
	level := slog.LevelInfo
	if f.verbose {
		level = slog.LevelDebug
	}
	log := slog.New(slog.NewTextHandler(c.ErrOrStderr(), &slog.HandlerOptions{Level: level}))
	ready := func(r appliance.Ready) { announce(c.OutOrStdout(), role, cfg, r) }
	return appliance.Run(c.Context(), role, cfg, log, ready)
}

// announce prints the data directory and the addresses of a daemon that is ready.
func announce(out io.Writer, role api.Role, cfg config.Config, r appliance.Ready) {
	a := r.Addresses
	a.NBD = prefixed("nbd://", a.NBD)
	fmt.Fprintf(out, "weir (%s) is ready, data in %s\n", role.Words(), cfg.Data)
	for _, l := range append(render.Addresses(a), render.Address{Label: "sha256", Value: r.Fingerprint}, render.Address{Label: "set up", Value: r.Setup}) {
		if l.Value != "" {
			fmt.Fprintf(out, "  %-9s %s\n", l.Label, l.Value)
		}
	}
}

func prefixed(prefix, s string) string {
	if s == "" {
		return ""
	}
	return prefix + s + "/"
}

// UpCommand returns weir up.
func UpCommand() *cobra.Command {
	f := &daemonFlags{flags: config.Default()}
	c := &cobra.Command{
		Use:   "up --data DIR [--volume [GROUP/]NAME:SIZE]... [--disk VOLUME:KIND:PLACE]...",
		Short: "Gateway and one-node provider in one process, until SIGTERM",
		Long:  "Runs a gateway and a provider cluster of one node in one process. What exists already is opened, not made again.",
		Args:  cobra.NoArgs,
		RunE:  func(c *cobra.Command, _ []string) error { return f.run(c, api.RoleAll) },
	}
	f.common(c)
	f.gateway(c)
	f.lendingFlag(c)
	f.bucket(c)
	f.scrubFlag(c)
	f.placesFlag(c)
	c.Flags().StringVar(&f.flags.Listen, "listen", "", "`HOST:PORT` at which other machines join this one's provider node (default: none can)")
	c.Flags().StringVar(&f.flags.Advertise, "advertise", "", "`HOST:PORT` at which they reach it (default: --listen)")
	c.Flags().IntVar(&f.flags.Replicas, "replicas", 0, "nodes that have each group once others have joined; 0 is the default, 3")
	c.Flags().IntVar(&f.flags.KeepLast, "keep-last", 0, "unnamed points that the provider keeps of a new group; 0 is its default, -1 all")
	return c
}

// GatewayCommand returns weir gateway.
func GatewayCommand() *cobra.Command {
	f := &daemonFlags{flags: config.Default()}
	c := &cobra.Command{
		Use:   "gateway --data DIR --providers HOST:PORT,...",
		Short: "NBD server, iSCSI target and write path, replicating to a provider cluster",
		Args:  cobra.NoArgs,
		RunE:  func(c *cobra.Command, _ []string) error { return f.run(c, api.RoleGateway) },
	}
	f.common(c)
	f.gateway(c)
	f.tokenFlag(c)
	f.lendingFlag(c)
	f.scrubFlag(c)
	c.Flags().StringSliceVar(&f.flags.Providers, "providers", nil, "`HOST:PORT` of some provider nodes; the others are learnt")
	c.Flags().BoolVar(&f.flags.Takeover, "takeover", false, "take the group from another gateway, which is fenced by it")
	return c
}

// ProviderCommand returns weir provider.
func ProviderCommand() *cobra.Command {
	f := &daemonFlags{flags: config.Default()}
	c := &cobra.Command{
		Use:   "provider --data DIR --name N --listen HOST:PORT [--bootstrap | --join HOST:PORT]",
		Short: "A node of the provider cluster",
		Args:  cobra.NoArgs,
		RunE:  func(c *cobra.Command, _ []string) error { return f.run(c, api.RoleProvider) },
	}
	f.common(c)
	f.tokenFlag(c)
	f.lendingFlag(c)
	f.bucket(c)
	p := c.Flags()
	p.StringVar(&f.flags.Name, "name", "", "name of the node (default: that in its certificate)")
	p.StringVar(&f.flags.Listen, "listen", f.flags.Listen, "`HOST:PORT` for gateways and other nodes")
	p.StringVar(&f.flags.Advertise, "advertise", "", "`HOST:PORT` at which others reach this node (default: --listen)")
	p.BoolVar(&f.flags.Bootstrap, "bootstrap", false, "begin a new cluster with this node when the folder has none")
	p.StringVar(&f.flags.Join, "join", "", "`HOST:PORT` of a member to join; at the start of a member: where to look for the others, when all have moved")
	p.IntVar(&f.flags.Replicas, "replicas", 0, "replication factor of a cluster that is begun here; 0 is the default, 3")
	p.StringVar(&f.flags.ServeNBD, "serve-nbd", f.flags.ServeNBD, "`HOST:PORT` at which this node serves its clones over NBD (see weir snapshot serve)")
	p.Var(&f.flags.Writes, "writes", "when writes to clones are answered: stable (on stable storage) or cached (fast)")
	p.StringVar(&f.flags.ServeISCSI, "serve-iscsi", f.flags.ServeISCSI, "the same over iSCSI")
	p.IntVar(&f.flags.KeepLast, "keep-last", 0, "unnamed points that are kept of a new group; 0 is the default, -1 all")
	f.scrubFlag(c)
	f.placesFlag(c)
	f.nbdTLS(c)
	c.AddCommand(keysCommand(), indexCommand(), recoverCommand())
	return c
}

func (f *daemonFlags) lendingFlag(c *cobra.Command) {
	c.Flags().StringVar(&f.flags.Lending, "lending", f.flags.Lending, "whose content, when the provider has it already, is named instead of sent: that of the whole `cluster`, of the same gateway, or off")
}

func (f *daemonFlags) scrubFlag(c *cobra.Command) {
	c.Flags().Var(&f.flags.ScrubEvery, "scrub-every", "time between automatic scrubs, which slowly read all stored data; 0 for never")
}

// DemoCommand returns weir demo.
func DemoCommand() *cobra.Command {
	opt := demo.Options{}
	var asJSON bool
	c := &cobra.Command{
		Use:   "demo",
		Short: "Show the main job: a volume, its writes, a disk that follows, compared byte by byte",
		Long: "Starts gateway and provider in one process on loopback in a temporary folder, writes a real file system and\n" +
			"everyday work on it through NBD, reads through iSCSI, waits until the disk has followed, and compares it with the\n" +
			"volume byte by byte. Exits with 6 when anything differs.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if !asJSON {
				opt.Out = c.OutOrStdout()
			}
			report, err := demo.Run(c.Context(), opt)
			if err != nil {
				return err
			}
			if !asJSON {
				return nil
			}
			return output.Print(c, true, report, nil)
		},
	}
	p := c.Flags()
	p.BoolVar(&asJSON, "json", false, "print JSON")
	p.StringVar(&opt.Folder, "keep", "", "keep everything in this `DIR` (default: a temporary folder, removed)")
	p.BoolVar(&opt.Hold, "hold", false, "stay up at the end, until interrupted, so that the page can be looked at")
	p.IntVar(&opt.Rounds, "rounds", 20, "rounds of small updates after the recorded ones")
	p.BoolVarP(&opt.Verbose, "verbose", "v", false, "log what the parts do, to the standard error")
	opt.Log = os.Stderr
	return c
}
