package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// stoppedNode holds the flags that locate the data of a stopped provider.
type stoppedNode struct {
	file, data, certs, keyFile, s3, credentials string
}

func (n *stoppedNode) add(c *cobra.Command) {
	p := c.Flags()
	p.StringVar(&n.file, "config", "", "YAML `FILE` of the provider")
	p.StringVar(&n.data, "data", "", "`DIR` of the provider (WEIR_DATA)")
	p.StringVar(&n.certs, "certs", "", "`DIR` with the node's certificates; default: certs in its directory")
	p.StringVar(&n.keyFile, "key-file", "", "`FILE` with the wrapping key")
	p.StringVar(&n.s3, "s3", "", "`URL` of the bucket with the store packs")
	p.StringVar(&n.credentials, "s3-credentials", "", "`FILE` with the keys of the bucket; default: the environment")
}

// config returns the provider's settings.
func (n *stoppedNode) config() (config.Config, error) {
	cfg := config.Default()
	if n.file != "" {
		if err := cfg.ReadFile(n.file); err != nil {
			return cfg, fmt.Errorf("%w: %w", exit.ErrUsage, err)
		}
	}

	for _, set := range []struct {
		to   *string
		flag string
	}{{&cfg.Data, n.data}, {&cfg.Certs, n.certs}, {&cfg.S3.URL, n.s3}, {&cfg.S3.Credentials, n.credentials}} {
		if set.flag != "" {
			*set.to = set.flag
		}
	}

	if cfg.Data == "" {
		cfg.Data = os.Getenv("WEIR_DATA")
	}
	if n.keyFile != "" {
		cfg.Encryption.KeyFile, cfg.Encryption.Command = n.keyFile, nil
	}
	if cfg.Data == "" {
		return cfg, fmt.Errorf("%w: --data names the provider's directory", exit.ErrUsage)
	}
	return cfg, nil
}

// keysCommand returns weir provider keys.
func keysCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "keys",
		Short: "Manage the encryption keys of a stopped node",
		Long: "These commands manage the data keys that encrypt a node's packs. The node must be stopped. The wrapping key comes from\n" +
			"the section encryption of the configuration file, or from --key-file.",
	}

	list := keysSubcommand("list", "List the data keys, and check that they can be unwrapped", false, false)
	list.Example = "  weir provider keys list --config /etc/weir/provider.yaml --data /var/lib/weir/provider"
	rotate := keysSubcommand("rotate", "Give each group a new data key for new packs", true, false)
	rotate.Example = "  weir provider keys rotate --config /etc/weir/provider.yaml --data /var/lib/weir/provider"
	rewrap := keysSubcommand("rewrap", "Rewrap all data keys with the configured wrapping key; no pack is rewritten", false, true)
	rewrap.Example = "  weir provider keys rewrap --data /srv/weir --key-file new.key --older-key-file old.key"

	c.Example = list.Example + "\n" + rotate.Example + "\n" + rewrap.Example
	c.AddCommand(list, rotate, rewrap)
	return c
}

func keysSubcommand(use, short string, rotate, rewrap bool) *cobra.Command {
	var file, data, keyFile, group string
	var older []string
	var asJSON bool
	c := &cobra.Command{
		Use:   use + " --data DIR",
		Short: short,
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg := config.Default()
			if file != "" {
				if err := cfg.ReadFile(file); err != nil {
					return fmt.Errorf("%w: %w", exit.ErrUsage, err)
				}
			}

			if data != "" {
				cfg.Data = data
			}
			if cfg.Data == "" {
				cfg.Data = os.Getenv("WEIR_DATA")
			}
			if keyFile != "" {
				cfg.Encryption.KeyFile, cfg.Encryption.Command = keyFile, nil
			}

			cfg.Encryption.Older.KeyFiles = append(cfg.Encryption.Older.KeyFiles, older...)
			if err := cfg.CheckKeys(); err != nil {
				return fmt.Errorf("%w: %w", exit.ErrUsage, err)
			}
			defer cli.ActAsDaemonUser(cfg.Data)()

			log := slog.New(slog.NewTextHandler(c.ErrOrStderr(), nil))
			list, err := appliance.Keys(c.Context(), cfg, rotate, rewrap, group, log)
			if err != nil {
				return err
			}
			return output.Print(c, asJSON, list, func(p *output.Printer) { showKeys(p, list) })
		},
	}

	p := c.Flags()
	p.StringVar(&file, "config", "", "YAML `FILE` of the provider")
	p.StringVar(&data, "data", "", "`DIR` of the provider (WEIR_DATA)")
	p.StringVar(&keyFile, "key-file", "", "`FILE` with the wrapping key")
	p.StringArrayVar(&older, "older-key-file", nil, "`FILE` with a wrapping key that is being replaced; may be repeated")
	p.StringVar(&group, "group", "", "only the data keys of this group, by its `UUID`")
	p.BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

func showKeys(p *output.Printer, list []appliance.DataKey) {
	if len(list) == 0 {
		p.Line("no data keys: nothing here is encrypted")
		return
	}
	for _, k := range list {
		state := "for old packs"
		if k.Active {
			state = "for new packs"
		}
		p.Row(k.Group, k.Key, output.Time(k.Created), state, k.Wrapped)
	}
}

// indexCommand returns weir provider index.
func indexCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "index",
		Short: "Repair a node's snapshot index",
		Example: "  weir provider index rebuild --data /srv/weir\n" +
			"  weir provider index rebuild --data /var/lib/weir/provider --config /etc/weir/provider.yaml   # with a bucket or encryption",
	}
	c.AddCommand(indexRebuild())
	return c
}

func indexRebuild() *cobra.Command {
	var node stoppedNode
	var asJSON bool
	c := &cobra.Command{
		Use:   "rebuild --data DIR",
		Short: "Rebuild the snapshot index from the store packs",
		Args:  cobra.NoArgs,
		Long: "The index locates the data of each recovery point in a node's store packs. A node rebuilds a damaged index when it\n" +
			"starts. Use this command if that fails.\n\n" +
			"It reads all store packs, or their manifests if there is a bucket, rebuilds the index, and checks each\n" +
			"recovery point against its state hash. The other nodes keep running. If it is interrupted, the old or the new index remains.\n\n" +
			"If a daemon is running in the data directory, it restarts and rebuilds the index itself, and weir events shows the result.\n" +
			"Until then, weir up serves no volumes.\n\n" +
			"The old index is kept as DIR/provider/replica/index.before. Remove it once the node has started. Recovery points that\n" +
			"cannot be rebuilt are left out and listed; most are deleted ones whose packs partly remain. The old packs are then kept in\n" +
			"store.before. Remove it if you miss no recovery point. While it exists, another rebuild is refused.",
		Example: "  weir provider index rebuild --data /srv/weir\n" +
			"  weir provider index rebuild --data /var/lib/weir/provider --config /etc/weir/provider.yaml   # with a bucket or encryption",
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := node.config()
			if err != nil {
				return err
			}

			if asked, err := rebuildRunning(c.Context(), cfg.Data); err != nil {
				return err
			} else if asked {
				return output.Print(c, asJSON, map[string]bool{"restarting": true}, func(p *output.Printer) {
					render.Advice(p, "", api.Step("the daemon restarts and rebuilds the index; to see the result, run", "weir events"))
				})
			}
			defer cli.ActAsDaemonUser(cfg.Data)()

			b := output.NewBar(c.ErrOrStderr(), asJSON)
			r, err := appliance.RebuildIndex(c.Context(), cfg, slog.New(slog.NewTextHandler(c.ErrOrStderr(), nil)), b.Report)
			b.Close()

			if err != nil {
				return err
			}
			return output.Print(c, asJSON, r, func(p *output.Printer) { showRebuilt(p, r) })
		},
	}

	node.add(c)
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

// rebuildRunning asks the daemon that uses the data directory to rebuild its index. asked is false
// if no daemon is running.
func rebuildRunning(ctx context.Context, data string) (asked bool, err error) {
	d, err := client.New(client.Options{Data: data})
	if err == nil {
		_, err = d.Health(ctx)
	}
	if err != nil {
		return false, ctx.Err() // no daemon is running
	}
	return true, d.RebuildIndex(ctx)
}

func showRebuilt(p *output.Printer, r appliance.IndexRebuilt) {
	p.Line("%d points were rebuilt from %d store packs of %d bytes; the old index is kept as index.before", r.Points, r.Packs, r.Bytes)
	showMissing(p, r)
}

func showMissing(p *output.Printer, r appliance.IndexRebuilt) {
	for _, d := range r.Damaged {
		p.Line("damaged: %s", d)
	}

	for _, l := range r.Left {
		p.Line("left out: %s", l)
	}

	for _, l := range r.Lost {
		p.Line("lost: volume %s: %d bytes at %d, in the points %v: %s", l.Volume, l.Length, l.Offset, l.Points, l.Error)
	}

	if r.LostOmitted > 0 {
		p.Line("lost: %d more ranges", r.LostOmitted)
	}

	if len(r.Lost) > 0 {
		p.Line("these points are kept, but reads of the lost ranges fail; to repair them from other copies once the node is running, run:")
		p.Line("  weir scrub")
	}

	if r.Held != "" {
		p.Line("the bucket keeps the omitted data until you delete its directory %s", r.Held)
	}
	if r.Kept != "" {
		p.Line("the omitted data is kept: %s has the old store packs; if you miss no point, remove it to free the space", r.Kept)
	}
}

// recoverCommand returns weir provider recover, which rebuilds a lost cluster from its packs.
func recoverCommand() *cobra.Command {
	var node stoppedNode
	var how appliance.Recovery
	var asJSON bool
	c := &cobra.Command{
		Use:   "recover --data DIR",
		Short: "Recover a lost cluster as a single node, from its packs and its bucket",
		Args:  cobra.NoArgs,
		Long: "Use this when the cluster's Raft state is lost: with the majority of the nodes, with the Raft directory of the only node,\n" +
			"or with all nodes. After the loss of a majority, run it with --force on a remaining node, which keeps its recovery points\n" +
			"and snapshot names.\n\n" +
			"An intact index is kept. So is a recovery point that has lost blocks, whose ranges are listed. If a retained point would be\n" +
			"dropped, the command stops and changes nothing, unless you add --accept-loss.\n\n" +
			"The bucket has the recovery points up to a few minutes before the loss, and packs in the data directory add later ones.\n" +
			"Never start another node of the old cluster again; empty its data directory, and join it as a new node.\n\n" +
			"On a computer without the old data directory, also give --name, and --cluster with the UUID under which the bucket stores\n" +
			"the packs. The node then gets a new authority, so the gateways need new certificates.",
		Example: "  weir provider recover --data /var/lib/weir/provider --config /etc/weir/provider.yaml",
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := node.config()
			if err != nil {
				return err
			}
			defer cli.ActAsDaemonUser(cfg.Data)()

			b := output.NewBar(c.ErrOrStderr(), asJSON)
			r, err := appliance.Recover(c.Context(), cfg, how, slog.New(slog.NewTextHandler(c.ErrOrStderr(), nil)), b.Report)
			b.Close()

			if err != nil {
				return err
			}
			return output.Print(c, asJSON, r, func(p *output.Printer) { showRecovered(p, r) })
		},
	}

	node.add(c)
	p := c.Flags()
	p.StringVar(&how.Cluster, "cluster", "", "`UUID` of the cluster, if the data directory has no certificates")
	p.StringVar(&how.Name, "name", "", "name of the node, if the data directory has no certificates")
	p.BoolVar(&how.Aside, "force", false, "recover even if the Raft directory exists; it is kept as raft.before")
	p.BoolVar(&how.AcceptLoss, "accept-loss", false, "drop the retained points that cannot be recovered; their remaining data is kept")
	p.BoolVar(&asJSON, "json", false, "print JSON")
	c.MarkFlagsRequiredTogether("cluster", "name")
	return c
}

func showRecovered(p *output.Printer, r appliance.Recovered) {
	for _, g := range r.Groups {
		name := g.Name
		if name == "" {
			name = "(its gateway knows the name)"
		}
		p.Row(g.ID, name, fmt.Sprintf("%d points", g.Points), fmt.Sprintf("newest at %d", g.Newest.End))
	}

	for _, g := range r.Groups {
		if g.LockDays > 0 {
			p.Line("group %s keeps its %d-day lock; the locked points have their full time again", g.ID, g.LockDays)
		}
	}

	for _, g := range r.Groups {
		if g.KeepsAll {
			p.Line("a group whose retention rule was lost keeps every point; to set a rule and to check the group's lock, see:")
			p.Line("  weir snapshot retention --help")
			p.Line("  weir group lock --help")
			break
		}
	}

	if len(r.Groups) == 0 {
		p.Line("no point is left")
	}

	for _, d := range r.Dropped {
		p.Line("dropped: %s", d)
	}

	showMissing(p, r.IndexRebuilt)
	p.Line("other nodes of the old cluster can still join; once this node is running, revoke each one that is lost:")
	p.Line("  weir cluster revoke NAME --role node")
	p.Line("start the node, and add the standby disks again; a gateway that has newer points reports what it needs")
}
