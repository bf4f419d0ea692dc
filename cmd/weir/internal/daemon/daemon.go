package daemon

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/lab/demo"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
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
	p.StringVar(&f.file, "config", "", "YAML configuration `FILE`; flags override it")
	p.StringVar(&f.flags.Data, "data", "", "data `DIR`, which is created if necessary (WEIR_DATA)")
	p.StringVar(&f.flags.Admin, "admin", f.flags.Admin, "`HOST:PORT` of the REST API, metrics and web interface; port 0 picks a free port, and off disables it")
	p.StringVar(&f.flags.AdminTLS, "admin-tls", f.flags.AdminTLS, "TLS on the admin port: auto (on, except on loopback), on or off")
	p.StringVar(&f.flags.AdminTLSCert, "admin-tls-cert", "", "PEM `FILE` with the certificate of the admin port, reloaded when it changes (default: self-signed)")
	p.StringVar(&f.flags.AdminTLSKey, "admin-tls-key", "", "PEM `FILE` with its key")
	p.StringSliceVar(&f.flags.Proxies, "proxies", nil, "`ADDRESS,...` or networks of reverse proxies whose X-Forwarded-For header is trusted")
	p.StringVar(&f.flags.Certs, "certs", "", "`DIR` with ca.crt, node.crt, node.key (default DATA/certs)")
	p.Var(&f.flags.Memory, "memory", "memory limit of the daemon; 0 means a quarter of the computer's or container's memory")
	p.BoolVarP(&f.verbose, "verbose", "v", false, "log debug messages too; at a terminal, weir up otherwise logs only warnings and errors")
}

func (f *daemonFlags) gateway(c *cobra.Command) {
	p := c.Flags()
	p.StringVar(&f.flags.Name, "name", "", "name of the gateway (default: the name in its certificate)")
	p.StringArrayVar(&f.volumes, "volume", nil, "volume `[GROUP/]NAME:SIZE` to open; it and its group are created if necessary; may be repeated")
	p.StringArrayVar(&f.disks, "disk", nil, "standby disk `VOLUME:KIND:PLACE`, where KIND is raw, block or nbd; may be repeated")
	p.Var(&f.flags.Epoch, "epoch", "end an epoch, which becomes a recovery point, after this time")
	p.Var(&f.flags.EpochBytes, "epoch-bytes", "end an epoch after this many bytes")
	p.Var(&f.flags.LogBudget, "log-budget", "size of the write logs of all groups together")
	p.Var(&f.flags.Replication, "replication", "replicate to the provider: on or off")
	p.Var(&f.flags.Writes, "writes", "when writes are acknowledged: stable (once on stable storage) or cached (faster); weir volume writes overrides it")
	p.StringVar(&f.flags.Limit, "limit", "", "bandwidth limit as a `SCHEDULE`, such as \"08:00-18:00 mon-fri 20Mbit; else unlimited\"; weir group limit --all overrides it")
	p.StringVar(&f.flags.LimitZone, "limit-zone", "", "time `ZONE` of the schedule, such as Europe/Vienna (default: the local zone)")
	f.packaging(c)
	f.frontends(c)
}

func (f *daemonFlags) placesFlag(c *cobra.Command) {
	c.Flags().StringArrayVar(&f.flags.DiskPlaces, "disk-places", nil, "`PLACE` where standby disks are allowed: a directory, device or NBD URI; may be repeated; off allows none, and anywhere all (default: the standby directory, and places named at the node)")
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

		"memory":       func() { cfg.Memory = f.flags.Memory },
		"certs":        func() { cfg.Certs = f.flags.Certs },
		"name":         func() { cfg.Name = f.flags.Name },
		"epoch":        func() { cfg.Epoch = f.flags.Epoch },
		"epoch-bytes":  func() { cfg.EpochBytes = f.flags.EpochBytes },
		"log-budget":   func() { cfg.LogBudget = f.flags.LogBudget },
		"replication":  func() { cfg.Replication = f.flags.Replication },
		"writes":       func() { cfg.Writes = f.flags.Writes },
		"limit":        func() { cfg.Limit = f.flags.Limit },
		"limit-zone":   func() { cfg.LimitZone = f.flags.LimitZone },
		"providers":    func() { cfg.Providers = f.flags.Providers },
		"takeover":     func() { cfg.Takeover = f.flags.Takeover },
		"listen":       func() { cfg.Listen = f.flags.Listen },
		"advertise":    func() { cfg.Advertise = f.flags.Advertise },
		"bootstrap":    func() { cfg.Bootstrap = f.flags.Bootstrap },
		"join":         func() { cfg.Join = f.flags.Join },
		"replicas":     func() { cfg.Replicas = f.flags.Replicas },
		"keep-last":    func() { cfg.KeepLast = f.flags.KeepLast },
		"minimum-days": func() { cfg.MinimumDays = f.flags.MinimumDays },
		"scrub-every":  func() { cfg.ScrubEvery = f.flags.ScrubEvery },
		"lending":      func() { cfg.Lending = f.flags.Lending },
		"proxies":      func() { cfg.Proxies = f.flags.Proxies },
		"disk-places":  func() { cfg.DiskPlaces = f.flags.DiskPlaces },
		"serve-nbd":    func() { cfg.ServeNBD = f.flags.ServeNBD },
		"serve-iscsi":  func() { cfg.ServeISCSI = f.flags.ServeISCSI },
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

// run runs a daemon and prints its addresses. It shuts down cleanly when the context ends or a
// component fails.
func (f *daemonFlags) run(c *cobra.Command, role api.Role) error {
	cfg, err := f.config(c)
	if err != nil {
		return err
	}
	if err := f.joinFirst(c, role, cfg); err != nil {
		return err
	}

	level := logLevel(role, f.verbose, cli.AtTerminal(c))
	log := slog.New(slog.NewTextHandler(c.ErrOrStderr(), &slog.HandlerOptions{Level: level}))
	ready := func(r appliance.Ready) { announce(c.OutOrStdout(), role, cfg, r) }
	return appliance.Run(c.Context(), role, cfg, log, ready)
}

// logLevel returns the lowest level that a daemon logs. Somebody who tries weir up at a terminal
// needs its addresses and its warnings, which the routine messages would hide.
func logLevel(role api.Role, verbose, atTerminal bool) slog.Level {
	switch {
	case verbose:
		return slog.LevelDebug
	case role == api.RoleAll && atTerminal:
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// announce prints the data directory and the addresses of a daemon that is ready.
func announce(out io.Writer, role api.Role, cfg config.Config, r appliance.Ready) {
	a := r.Addresses
	if a.NBD != "" {
		a.NBD = a.NBDScheme() + "://" + a.NBD + "/"
	}

	// Any other output may be a log, whose readers must not be able to create an admin.
	if r.Setup != "" && !isTerminal(out) {
		r.Setup = "weir user link"
	}

	words := role.Words()
	if r.Secondary {
		words = "secondary gateway"
	}

	fmt.Fprintf(out, "weir (%s) is ready, data in %s\n", words, cfg.Data)
	for _, l := range append(render.Addresses(a), render.Address{Label: "sha256", Value: r.Fingerprint}, render.Address{Label: "set up", Value: r.Setup}) {
		if l.Value != "" {
			fmt.Fprintf(out, "  %-9s %s\n", l.Label, l.Value)
		}
	}
}

func isTerminal(out io.Writer) bool {
	f, ok := out.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}

// UpCommand returns weir up.
func UpCommand() *cobra.Command {
	f := &daemonFlags{flags: config.Default()}
	c := &cobra.Command{
		Use:   "up --data DIR [--volume [GROUP/]NAME:SIZE]... [--disk VOLUME:KIND:PLACE]...",
		Short: "Run a gateway and a single provider node in one process",
		Long:  "Runs a gateway and a provider cluster of one node in one process, until SIGTERM. Existing volumes and disks are reused.",
		Args:  cobra.NoArgs,
		Example: "  weir up --data /srv/weir --volume web:20G --disk web:raw:/srv/standby/web.img\n" +
			"  weir up --config /etc/weir/up.yaml",
		RunE: func(c *cobra.Command, _ []string) error { return f.run(c, api.RoleAll) },
	}

	f.common(c)
	f.gateway(c)
	f.lendingFlag(c)
	f.bucket(c)
	f.scrubFlag(c)
	f.placesFlag(c)
	f.minimumFlag(c)
	c.Flags().StringVar(&f.flags.Listen, "listen", "", "`HOST:PORT` at which other nodes and gateways can join (default: none can)")
	c.Flags().StringVar(&f.flags.Advertise, "advertise", "", "`HOST:PORT` at which others reach this node (default: --listen)")
	c.Flags().IntVar(&f.flags.Replicas, "replicas", 0, "number of replicas of each group once other nodes have joined; 0 means the default, 3")
	c.Flags().IntVar(&f.flags.KeepLast, "keep-last", 0, "number of unnamed recovery points to keep for a new group; 0 means the default rule, and -1 all")
	return c
}

// GatewayCommand returns weir gateway.
func GatewayCommand() *cobra.Command {
	f := &daemonFlags{flags: config.Default()}
	c := &cobra.Command{
		Use:   "gateway --data DIR --providers HOST:PORT,...",
		Short: "Run a gateway, which serves volumes and replicates them to a provider cluster",
		Args:  cobra.NoArgs,
		Example: "  weir gateway --data /srv/weir --token \"$TOKEN\" --name gw1   # first start: joins the cluster\n" +
			"  weir gateway --data /srv/weir --providers p1.example:8481 --volume web:20G",
		RunE: func(c *cobra.Command, _ []string) error { return f.run(c, api.RoleGateway) },
	}

	f.common(c)
	f.gateway(c)
	f.tokenFlag(c)
	f.lendingFlag(c)
	f.scrubFlag(c)
	c.Flags().StringSliceVar(&f.flags.Providers, "providers", nil, "`HOST:PORT` of one or more provider nodes; the others are discovered")
	c.Flags().BoolVar(&f.flags.Takeover, "takeover", false, "take over the group from another gateway, and fence that gateway")
	return c
}

// ProviderCommand returns weir provider.
func ProviderCommand() *cobra.Command {
	f := &daemonFlags{flags: config.Default()}
	c := &cobra.Command{
		Use:   "provider --data DIR --name N --listen HOST:PORT [--bootstrap | --join HOST:PORT]",
		Short: "Run a node of the provider cluster",
		Args:  cobra.NoArgs,
		Example: "  weir provider --data /srv/weir --listen p1.example:8481 --bootstrap   # first node, after weir cluster init\n" +
			"  weir provider --data /srv/weir --listen p2.example:8481 --name p2 --token \"$TOKEN\"   # further nodes",
		RunE: func(c *cobra.Command, _ []string) error { return f.run(c, api.RoleProvider) },
	}

	f.common(c)
	f.tokenFlag(c)
	f.lendingFlag(c)
	f.bucket(c)
	p := c.Flags()
	p.StringVar(&f.flags.Name, "name", "", "name of the node (default: the name in its certificate)")
	p.StringVar(&f.flags.Listen, "listen", f.flags.Listen, "`HOST:PORT` for gateways and other nodes")
	p.StringVar(&f.flags.Advertise, "advertise", "", "`HOST:PORT` at which others reach this node (default: --listen)")
	p.BoolVar(&f.flags.Bootstrap, "bootstrap", false, "create a new cluster with this node, unless the data directory already has one")
	p.StringVar(&f.flags.Join, "join", "", "`HOST:PORT` of a node to join through; also finds the cluster again if all addresses have changed")
	p.IntVar(&f.flags.Replicas, "replicas", 0, "number of replicas of each group in a new cluster; 0 means the default, 3")
	p.StringVar(&f.flags.ServeNBD, "serve-nbd", f.flags.ServeNBD, "`HOST:PORT` or unix:/PATH at which this node serves its clones over NBD (see weir snapshot serve)")
	p.Var(&f.flags.Writes, "writes", "when writes to clones are acknowledged: stable (once on stable storage) or cached (faster)")
	p.StringVar(&f.flags.ServeISCSI, "serve-iscsi", f.flags.ServeISCSI, "`HOST:PORT` at which this node serves its clones over iSCSI")
	p.IntVar(&f.flags.KeepLast, "keep-last", 0, "number of unnamed recovery points to keep for a new group; 0 means the default rule, and -1 all")
	f.scrubFlag(c)
	f.placesFlag(c)
	f.minimumFlag(c)
	f.nbdTLS(c)
	c.AddCommand(keysCommand(), indexCommand(), recoverCommand())
	return c
}

func (f *daemonFlags) lendingFlag(c *cobra.Command) {
	c.Flags().StringVar(&f.flags.Lending, "lending", f.flags.Lending, "deduplicate against data that the provider already has from the whole `cluster`, from the same gateway, or off")
}

func (f *daemonFlags) minimumFlag(c *cobra.Command) {
	c.Flags().IntVar(&f.flags.MinimumDays, "minimum-days", f.flags.MinimumDays, "minimum retention in `DAYS` of a new cluster that other computers can join; 0 means none")
}

func (f *daemonFlags) scrubFlag(c *cobra.Command) {
	c.Flags().Var(&f.flags.ScrubEvery, "scrub-every", "interval between automatic background scrubs; 0 disables them")
}

// DemoCommand returns weir demo.
func DemoCommand() *cobra.Command {
	opt := demo.Options{}
	var asJSON bool
	c := &cobra.Command{
		Use:   "demo",
		Short: "Replicate a volume, restore an earlier second and cut over, on this computer",
		Long: "Starts a gateway and a provider node on loopback, in a temporary directory. The demo has three parts:\n" +
			"it replicates typical changes of a file system to a standby disk, goes back to the second before a\n" +
			"deletion, and cuts over to the standby disk. After each part, it compares the result with the written\n" +
			"data, byte by byte. The exit code is 6 if anything differs.",
		Args: cobra.NoArgs,
		Example: "  weir demo\n" +
			"  weir demo --hold   # keeps running, so that you can open the web interface",
		RunE: func(c *cobra.Command, _ []string) error {
			if !asJSON {
				opt.Out = c.OutOrStdout()
				opt.AtTerminal = isTerminal(opt.Out)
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
	p.StringVar(&opt.Folder, "keep", "", "keep the files in this `DIR` (default: a temporary directory that is removed)")
	p.BoolVar(&opt.Hold, "hold", false, "keep running at the end until interrupted, so that you can open the web interface")
	p.IntVar(&opt.Rounds, "rounds", 20, "rounds of small updates after the recorded ones")
	p.BoolVarP(&opt.Verbose, "verbose", "v", false, "print the daemon's log to the standard error")
	opt.Log = os.Stderr
	return c
}
